package state

import (
	"iter"

	iradix "github.com/hashicorp/go-immutable-radix/v2"
)

// table is an immutable map that is sorted by key. Its zero value is empty.
//
// All tables share one type of tree. The compiler instantiates a generic type again in each package that imports this
// one, so a tree for each T would add seconds to the compilation of every such package.
type table[T any] struct{ tree *iradix.Tree[any] }

var emptyTree = iradix.New[any]()

func orEmpty(tree *iradix.Tree[any]) *iradix.Tree[any] {
	if tree == nil {
		return emptyTree
	}
	return tree
}

// Len returns the number of keys.
func (t table[T]) Len() int { return orEmpty(t.tree).Len() }

// Insert returns a table in which key has the value, and the value that it replaces.
func (t table[T]) Insert(key []byte, value *T) (next table[T], old *T, replaced bool) {
	tree, previous, replaced := orEmpty(t.tree).Insert(key, value)
	old, _ = previous.(*T)
	return table[T]{tree}, old, replaced
}

// Delete returns a table without key, and the value that it had.
func (t table[T]) Delete(key []byte) (next table[T], old *T, found bool) {
	tree, previous, found := orEmpty(t.tree).Delete(key)
	old, _ = previous.(*T)
	return table[T]{tree}, old, found
}

// get returns the value of a key, or nil.
func get[T any](t table[T], key string) *T {
	stored, _ := orEmpty(t.tree).Get([]byte(key))
	value, _ := stored.(*T)
	return value
}

// entries yields the keys below prefix in order, with their values.
func entries[T any](t table[T], prefix string) iter.Seq2[[]byte, *T] {
	return func(yield func([]byte, *T) bool) {
		it := orEmpty(t.tree).Root().Iterator()
		it.SeekPrefix([]byte(prefix))
		for key, value, ok := it.Next(); ok; key, value, ok = it.Next() {
			if !yield(key, value.(*T)) {
				return
			}
		}
	}
}

// walk yields the values below prefix in key order.
func walk[T any](t table[T], prefix string) iter.Seq[*T] {
	return func(yield func(*T) bool) {
		entries(t, prefix)(func(_ []byte, value *T) bool { return yield(value) })
	}
}

// emptied returns a table with the keys of t, and a zero object under each.
func emptied[T any](t table[T]) table[T] {
	txn := emptyTree.Txn()
	for key := range entries(t, "") {
		txn.Insert(key, new(T))
	}
	return table[T]{txn.Commit()}
}
