// Package xslices has the operations on slices that the standard package slices lacks. An empty result is nil.
package xslices

import (
	"iter"
	"slices"
)

// Map returns the result of f for each element of s.
func Map[T, R any](s []T, f func(T) R) (out []R) {
	for _, x := range s {
		out = append(out, f(x))
	}
	return out
}

// MapSeq is Map for an iterator.
func MapSeq[T, R any](seq iter.Seq[T], f func(T) R) (out []R) {
	for x := range seq {
		out = append(out, f(x))
	}
	return out
}

// Filter returns the elements of s that match, in a new slice.
func Filter[T any](s []T, match func(T) bool) (out []T) {
	for _, x := range s {
		if match(x) {
			out = append(out, x)
		}
	}
	return out
}

// Count returns how many elements of s match.
func Count[T any](s []T, match func(T) bool) (n int) {
	for _, x := range s {
		if match(x) {
			n++
		}
	}
	return n
}

// Find returns the first element of s that matches.
func Find[T any](s []T, match func(T) bool) (first T, found bool) {
	if i := slices.IndexFunc(s, match); i >= 0 {
		return s[i], true
	}
	return first, false
}

// AppendNew appends x unless s already contains it.
func AppendNew[T comparable](s []T, x T) []T {
	if slices.Contains(s, x) {
		return s
	}
	return append(s, x)
}

// LastOfEach returns the items that no later item with the same key replaces, in order.
func LastOfEach[T any, K comparable](s []T, key func(T) K) (out []T) {
	last := make(map[K]int, len(s))
	for i, x := range s {
		last[key(x)] = i
	}
	for i, x := range s {
		if last[key(x)] == i {
			out = append(out, x)
		}
	}
	return out
}
