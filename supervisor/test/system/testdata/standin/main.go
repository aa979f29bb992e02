// Command standin plays each fictional program of the manual: db, db-ctl, web, server and app. It prints its arguments and what happens to
// it, and answers HTTP and gRPC health checks. As file-server ADDRESS DIRECTORY, it serves artifacts.
package main

import (
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
)

func main() {
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	fmt.Println(strings.Join(os.Args[1:], " "))
	switch filepath.Base(os.Args[0]) {
	case "db-ctl":
		fmt.Println("role:leader")
		return
	case "db":
		go serve(":7000")
		go serve(":8080")
	case "file-server":
		log.Fatal(http.ListenAndServe(os.Args[1], http.FileServer(http.Dir(os.Args[2]))))
	case "web":
		go serve(strings.TrimPrefix(os.Args[1], "--listen="))
	}
	for s := range hangups {
		fmt.Println(s)
	}
}

func serve(addr string) {
	s := http.Server{Addr: addr, Protocols: new(http.Protocols), Handler: http.HandlerFunc(answer)}
	s.Protocols.SetHTTP1(true)
	s.Protocols.SetUnencryptedHTTP2(true)
	log.Fatal(s.ListenAndServe())
}

func answer(w http.ResponseWriter, r *http.Request) {
	fmt.Println(r.Method, r.URL.Path)
	if r.ProtoMajor == 2 {
		w.Header().Set("Content-Type", "application/grpc")
		w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
		fmt.Fprint(w, "\x00\x00\x00\x00\x02\x08\x01") // SERVING
	}
}
