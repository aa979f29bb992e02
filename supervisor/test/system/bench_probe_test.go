package system

import (
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/test/benchtest"
)

// BenchmarkProbe measures the CPU time that the daemon and the keeper spend on one probe, as the difference to the same
// members without a probe. The probe's own process and the server that answers are not counted.
func BenchmarkProbe(b *testing.B) {
	const members, period = 100, time.Second
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer server.Close()
	host, port, err := net.SplitHostPort(server.Listener.Addr().String())
	if err != nil {
		b.Fatal(err)
	}
	f := fleet{b: b, cluster: startCluster(b, 1), sets: 1}
	pids := []int{f.pid(b, 1, "supd.pid"), f.pid(b, 1, "keeper.pid")}
	measure := func(probe *spec.Probe) (used []float64) {
		f.each(1, func(name string) error {
			s := set(members)
			s.Metadata.Name, s.Spec.ServiceName, s.Spec.PodManagementPolicy, s.Spec.Volumes = name, name, spec.Parallel, nil
			s.Spec.Processes[0].Command, s.Spec.Processes[0].Readiness = []string{benchtest.Waiter(b)}, probe
			_, _, err := f.apis[0].PutStatefulSet(b.Context(), s, client.WriteOptions{})
			return err
		}, func(_ string, s spec.StatefulSet) bool { return s.Status.ReadyReplicas == members })
		defer f.delete()
		<-time.After(settleTime)
		for range 3 {
			used = append(used, idleCPU(b, pids))
		}
		return used
	}
	without := benchtest.Median(measure(nil))
	for _, c := range []struct {
		kind  string
		probe spec.Probe
	}{
		{"exec", spec.Probe{Exec: []string{"true"}}},
		{"TCP", spec.Probe{TCP: &spec.TCPDial{Host: host, Port: spec.IntOrString(port)}}},
		{"HTTP", spec.Probe{HTTP: &spec.HTTPGet{Host: host, Port: spec.IntOrString(port)}}},
	} {
		c.probe.Period = new(spec.Duration(period))
		var each []float64
		for _, used := range measure(&c.probe) {
			each = append(each, (used-without)*period.Seconds()/members)
		}
		benchtest.Compare(b, "One "+c.kind+" probe", "ms of CPU time in the daemon and the keeper", each)
	}
}
