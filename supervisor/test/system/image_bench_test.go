package system

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"supd/supervisor/test/benchtest"
	"supd/supervisor/test/waittest"
)

// buildImage pushes an image with $3 MiB of the host's libraries to the registry $2. Its program reports each start to a FIFO.
const buildImage = `cd "$1"; tools=$4; "$tools/mkroot" root
	tar -c /usr/lib /usr/share 2>/dev/null | head -c "$3M" | tar -x -C root/var 2>/dev/null || true
	REGISTRY=$2 "$tools/mkimage" "bench:$3" root --config.cmd sh --config.cmd -c --config.cmd 'echo >/signal/fifo; exec sleep infinity'
	rm -r root; sync`

// imageSet is a definition with placeholders for its namespace, its image and the directory of the FIFO.
const imageSet = `statefulset "bench" {
  namespace = %q
  images    = "Pull"
  process "main" {
    image  = %q
    mounts = [{ host_path = %q, mount_path = "/signal" }]
  }
}`

// BenchmarkImages pulls an image of 500 MiB beside skopeo and umoci, and restarts a killed process beside runc run.
func BenchmarkImages(b *testing.B) {
	const rounds = 3
	r := newImageBench(b)
	var ours, theirs, small, large, restarts, runs []float64
	for round := range rounds {
		theirs = append(theirs, r.withSkopeo().Seconds())
		_, growth := r.withSupd("small"+strconv.Itoa(round), 50)
		small = append(small, growth)

		namespace := "large" + strconv.Itoa(round)
		took, growth := r.withSupd(namespace, 500)
		ours, large = append(ours, took.Seconds()), append(large, growth)
		restarts, runs = append(restarts, ms(r.restart(namespace))), append(runs, ms(r.runc()))
	}

	benchtest.CompareIn(b, "images", "Pull and unpack 500 MiB", "s", ours, benchtest.Series{Name: "skopeo and umoci", Values: theirs})
	benchtest.CompareIn(b, "images", "Peak growth of the daemon's memory for 50 MiB", "MiB", small)
	benchtest.CompareIn(b, "images", "Peak growth of the daemon's memory for 500 MiB", "MiB", large)
	benchtest.CompareIn(b, "images", "Restart a killed process", "ms", restarts, benchtest.Series{Name: "runc run", Values: runs})
}

type imageBench struct {
	shellBench
	registry string
	// started has a byte for each start of the image's program.
	started *os.File
}

func newImageBench(b *testing.B) *imageBench {
	for _, tool := range []string{"docker-registry", "skopeo", "umoci", "runc", "busybox"} {
		if _, err := exec.LookPath(tool); err != nil || os.Geteuid() != 0 {
			b.Skip("this benchmark needs root and " + tool)
		}
	}
	r := &imageBench{shellBench: newShellBench(b)}
	r.startRegistry()
	for _, size := range []string{"50", "500"} {
		r.sh(buildImage, r.dir, r.registry, size, r.must(filepath.Abs("../e2e/testdata/image_tools")))
	}

	r.sh(`mkdir "$1/signal"; mkfifo "$1/signal/fifo"`, r.dir)
	var err error
	if r.started, err = os.OpenFile(r.dir+"/signal/fifo", os.O_RDWR, 0); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { r.started.Close() })
	return r
}

func (r *imageBench) must(text string, err error) string {
	r.b.Helper()
	if err != nil {
		r.b.Fatal(err)
	}
	return text
}

func (r *imageBench) startRegistry() {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	r.must("", err)
	r.registry = listener.Addr().String()
	listener.Close()

	config := fmt.Sprintf("version: 0.1\nstorage: {filesystem: {rootdirectory: %s/registry}}\nhttp: {addr: %q}\n", r.dir, r.registry)
	r.must("", os.WriteFile(r.dir+"/registry.yaml", []byte(config), 0o600))
	server := exec.CommandContext(r.b.Context(), "docker-registry", "serve", r.dir+"/registry.yaml")
	r.must("", server.Start())
	r.b.Cleanup(func() { _ = server.Wait() }) // the context has killed it
	r.sh(`curl --silent --retry 30 --retry-connrefused --retry-delay 1 "http://$1/v2/"`, r.registry)
}

// timeUntilStarted returns the time from a call of begin until the image's program runs.
func (r *imageBench) timeUntilStarted(begin func()) time.Duration {
	began := time.Now()
	begin()
	r.must("", r.started.SetReadDeadline(began.Add(waittest.Patience)))
	_, err := r.started.Read(make([]byte, 1))
	r.must("", err)
	return time.Since(began)
}

// withSkopeo leaves a bundle for runc. The time includes writing the files to disk, as supd's does.
func (r *imageBench) withSkopeo() time.Duration {
	r.sh(`cd "$1"; rm -rf oci bundle; sync`, r.dir)
	began := time.Now()
	r.sh(`cd "$1"; skopeo --insecure-policy copy --quiet --src-tls-verify=false "docker://$2/bench:500" oci:oci:image
		umoci unpack --image oci:image bundle; sync -f bundle`, r.dir, r.registry)
	return time.Since(began)
}

// withSupd runs the image in a new namespace, which shares no blobs with the others.
func (r *imageBench) withSupd(namespace string, size int) (took time.Duration, growth float64) {
	definition := fmt.Sprintf(imageSet, namespace, fmt.Sprintf("%s/bench:%d", r.registry, size), r.dir+"/signal")
	return r.withMemory(func() {
		r.timeUntilStarted(func() { r.sh(`printf %s "$1" | supctl apply -f -`, definition) })
	})
}

func (r *imageBench) restart(namespace string) time.Duration {
	pid, err := strconv.Atoi(r.sh(`supctl rollout status -n "$1" bench >&2; supctl get member -n "$1" bench-0 -o 'jsonpath={.status.processes[0].pid}'`, namespace))
	r.must("", err)
	return r.timeUntilStarted(func() { r.must("", syscall.Kill(pid, syscall.SIGKILL)) })
}

func (r *imageBench) runc() time.Duration {
	r.sh(`cd "$1/bundle"; mkdir rootfs/signal; ln "$1/signal/fifo" rootfs/signal/fifo; sed -i 's/"terminal": true/"terminal": false/' config.json`, r.dir)
	run := exec.Command("runc", "--root", r.dir+"/runc", "run", "--bundle", r.dir+"/bundle", "supd-bench")
	took := r.timeUntilStarted(func() { r.must("", run.Start()) })
	r.sh(`runc --root "$1/runc" kill supd-bench KILL`, r.dir)
	_ = run.Wait() // it reports the signal
	return took
}
