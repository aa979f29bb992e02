package sim

import (
	"fmt"
	"math/rand/v2"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// EnableSecrets makes each set use the secret of its own name, and makes operators change and delete secrets. The checker
// accepts no stop for such a change, as for any other stop without a cause.
func (w *World) EnableSecrets() { w.secrets = rand.New(rand.NewPCG(w.seed, 0x5ec)) }

// envOf returns the variables of a set's process.
func (w *World) envOf(o *operated) spec.Env {
	if w.secrets == nil {
		return nil
	}
	return spec.Env{{Name: "PASSWORD", FromSecret: o.name + "/password"}}
}

func (w *World) changeSecrets() {
	if w.secrets == nil || w.secrets.IntN(8) != 0 {
		return
	}
	name := w.ops[w.secrets.IntN(len(w.ops))].name
	if w.secrets.IntN(2) == 0 {
		w.submit(&state.DeleteSecret{Namespace: namespace, Name: name})
		return
	}
	w.submit(&state.PutSecret{Namespace: namespace, Name: name, UID: w.uid("secret"), Sealed: map[string]string{"password": fmt.Sprint(w.step)}})
}

func (c *checker) takeDeleteSecret(x *state.DeleteSecret) {
	if c.sets[x.Namespace+"/"+x.Name] != nil {
		c.fail("secrets", "secret %s is deleted while its set exists", x.Name)
	}
}
