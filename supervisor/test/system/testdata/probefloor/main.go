// Command probefloor is the least that a program in Go can do for probes. probefloor N KIND TARGET runs N probes of the
// kind exec, TCP or HTTP every second, in ten batches.
package main

import (
	"log"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"time"
)

func main() {
	n, err := strconv.Atoi(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	const batches = 10
	for range time.Tick(time.Second / batches) {
		for range n / batches {
			go func() {
				if err := probe(os.Args[2], os.Args[3]); err != nil {
					log.Fatal(err)
				}
			}()
		}
	}
}

var client = http.Client{Transport: &http.Transport{DisableKeepAlives: true}}

func probe(kind, target string) error {
	switch kind {
	case "TCP":
		conn, err := net.Dial("tcp", target)
		if err != nil {
			return err
		}
		return conn.Close()
	case "HTTP":
		resp, err := client.Get("http://" + target)
		if err != nil {
			return err
		}
		return resp.Body.Close()
	}
	_, err := exec.Command(target).CombinedOutput()
	return err
}
