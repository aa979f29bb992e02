package system

import (
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strconv"
	"testing"
	"time"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/test/benchtest"
)

// probesPerSecond is also the number of members.
const probesPerSecond = 100

// BenchmarkProbe measures the CPU time that the daemon and the keeper spend on one probe, as the difference to the same
// members without a probe. The probe's own process and the server that answers are not counted.
func BenchmarkProbe(b *testing.B) {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer server.Close()
	addr := server.Listener.Addr().String()
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		b.Fatal(err)
	}
	f, floor := fleet{b: b, cluster: startCluster(b, 1), sets: 1}, buildFloor(b, "probefloor")
	pids := []int{f.pid(b, 1, "supd.pid"), f.pid(b, 1, "keeper.pid")}
	measure := func(probe *spec.Probe) []float64 {
		f.each(1, func(name string) error {
			s := parallelSet(probesPerSecond, benchtest.Waiter(b))
			s.Metadata.Name, s.Spec.ServiceName, s.Spec.Processes[0].Readiness = name, name, probe
			_, _, err := f.apis[0].PutStatefulSet(b.Context(), s, client.WriteOptions{})
			return err
		}, func(_ string, s spec.StatefulSet) bool { return s.Status.ReadyReplicas == probesPerSecond })
		defer f.delete()
		<-time.After(settleTime)
		return cpuPerProbe(b, pids)
	}
	without := benchtest.Median(measure(nil))
	for _, c := range []struct {
		kind, target string
		probe        spec.Probe
	}{
		{"exec", "true", spec.Probe{Exec: []string{"true"}}},
		{"TCP", addr, spec.Probe{TCP: &spec.TCPDial{Host: host, Port: spec.IntOrString(port)}}},
		{"HTTP", addr, spec.Probe{HTTP: &spec.HTTPGet{Host: host, Port: spec.IntOrString(port)}}},
	} {
		c.probe.Period = new(spec.Duration(time.Second))
		each := measure(&c.probe)
		for i := range each {
			each[i] -= without
		}
		benchtest.Compare(b, "One "+c.kind+" probe", "ms of CPU time in the daemon and the keeper", each,
			benchtest.Series{Name: "Go baseline", Values: probeFloor(b, floor, c.kind, c.target)})
	}
}

// cpuPerProbe returns three readings of the CPU time of processes in ms, divided by the number of probes.
func cpuPerProbe(b *testing.B, pids []int) (each []float64) {
	for range 3 {
		each = append(each, cpuDuring(b, pids, 5*time.Second)/probesPerSecond)
	}
	return each
}

func probeFloor(b *testing.B, floor, kind, target string) []float64 {
	cmd := exec.Command(floor, strconv.Itoa(probesPerSecond), kind, target)
	if err := cmd.Start(); err != nil {
		b.Fatal(err)
	}
	defer func() {
		if err := cmd.Process.Kill(); err != nil {
			b.Error(err)
		}
		if _ = cmd.Wait(); cmd.ProcessState.Exited() { // otherwise "signal: killed"
			b.Errorf("a %s probe of the baseline has failed", kind)
		}
	}()
	return cpuPerProbe(b, []int{cmd.Process.Pid})
}
