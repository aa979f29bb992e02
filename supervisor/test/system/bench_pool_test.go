package system

import (
	"os"
	"testing"
	"time"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/test/benchtest"
)

// BenchmarkIdlePool measures the CPU time of one daemon and its keeper beside 1000 members that only wait, with
// addresses from a pool and with loopback addresses. Each node runs in a network namespace of its own.
func BenchmarkIdlePool(b *testing.B) {
	if os.Geteuid() != 0 {
		b.Skip("NOT measured: an address pool needs root")
	}
	const members = 1000
	used := map[string][]float64{}
	for _, plan := range []string{spec.PlanPool, spec.PlanLoopback} {
		b.Run(plan, func(b *testing.B) {
			f := fleet{b: b, cluster: startClusterOf(b, inOwnNetwork(b), 1, "--address-plan", plan)}
			f.each(1, func(name string) error {
				s := set(members)
				s.Metadata.Name, s.Spec.ServiceName, s.Spec.PodManagementPolicy, s.Spec.Volumes = name, name, spec.Parallel, nil
				s.Spec.OnNodeLoss = spec.Fence // the default without volumes, and the more expensive one
				s.Spec.Processes[0].Command = []string{benchtest.Waiter(b)}
				_, _, err := f.apis[0].PutStatefulSet(b.Context(), s, client.WriteOptions{})
				return err
			}, func(_ string, s spec.StatefulSet) bool { return s.Status.ReadyReplicas == members })
			<-time.After(settleTime)
			pids := []int{f.pid(b, 1, "supd.pid"), f.pid(b, 1, "keeper.pid")}
			for range 3 {
				const span = 30 * time.Second // long enough for the slow checks
				supd, keeper := cpuOf(b, pids[:1]), cpuOf(b, pids[1:])
				<-time.After(span)
				supd, keeper = cpuOf(b, pids[:1])-supd, cpuOf(b, pids[1:])-keeper
				b.Logf("in %s: supd %s, keeper %s", span, supd, keeper)
				used[plan] = append(used[plan], ms(supd+keeper)/span.Seconds())
			}
			f.sets = 1
			f.delete()
		})
	}
	if len(used[spec.PlanPool]) > 0 {
		benchtest.Compare(b, "Idle daemon and keeper with 1000 members that have pool addresses", "ms of CPU time each second", used[spec.PlanPool],
			benchtest.Series{Name: "loopback addresses", Values: used[spec.PlanLoopback]})
	}
}
