// Command webserver is a small web server for the scenarios of Kubernetes' own tests. It serves the files of a directory,
// so a script can break a member by moving a file away. /revision and /hostname identify the member, and
// /redirect?to=URL redirects to URL.
//
//	webserver -listen 127.0.0.1:8080 -dir DIR [-grpc 127.0.0.1:8081] [-revision NAME] [-exit STATUS]
//
// The gRPC health service at -grpc reports SERVING while DIR has a file named healthz. On SIGTERM, the server exits with
// STATUS, which is 0 by default.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
)

func main() {
	listen := flag.String("listen", "", "address to listen on")
	dir := flag.String("dir", "", "directory to serve")
	health := flag.String("grpc", "", "address of the gRPC health service")
	revision := flag.String("revision", "", "response to /revision")
	exit := flag.Int("exit", 0, "exit status after SIGTERM")
	flag.Parse()

	term := make(chan os.Signal, 1)
	signal.Notify(term, syscall.SIGTERM)
	go func() {
		<-term
		os.Exit(*exit)
	}()

	if *health != "" {
		go serveHealth(*health, *dir)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("/redirect", func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, r.FormValue("to"), http.StatusFound) //nolint:gosec // the test chooses the target
	})
	mux.HandleFunc("/revision", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, *revision) })
	mux.HandleFunc("/hostname", func(w http.ResponseWriter, _ *http.Request) {
		name, err := os.Hostname()
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		fmt.Fprintln(w, name)
	})
	mux.Handle("/", http.FileServer(http.Dir(*dir)))
	server := &http.Server{Addr: *listen, Handler: mux} //nolint:gosec // a test's server, on loopback
	if err := server.ListenAndServe(); !errors.Is(err, http.ErrServerClosed) {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func serveHealth(listen, dir string) {
	l, err := net.Listen("tcp", listen) //nolint:noctx // until the process ends
	if err == nil {
		s := grpc.NewServer()
		healthpb.RegisterHealthServer(s, health{dir: dir})
		err = s.Serve(l)
	}
	fmt.Fprintln(os.Stderr, err)
	os.Exit(1)
}

type health struct {
	healthpb.UnimplementedHealthServer
	dir string
}

func (h health) Check(context.Context, *healthpb.HealthCheckRequest) (*healthpb.HealthCheckResponse, error) {
	status := healthpb.HealthCheckResponse_SERVING
	if _, err := os.Stat(filepath.Join(h.dir, "healthz")); err != nil {
		status = healthpb.HealthCheckResponse_NOT_SERVING
	}
	return &healthpb.HealthCheckResponse{Status: status}, nil
}
