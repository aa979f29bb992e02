package system

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/miekg/dns"

	"supd/supervisor/test/labtest"
	"supd/supervisor/test/s3test"
	"supd/supervisor/test/waittest"
)

// createRepositorySecret is a command for a host of a lab that has a repository.
const createRepositorySecret = "supctl secret create s3 --from-literal passphrase=mandrake " +
	"--from-file /root/s3/endpoint --from-file /root/s3/access-key --from-file /root/s3/secret-key --from-file /root/s3/ca"

// labRepository is an S3 server that outlives the labs that use it. Their hosts reach it at the outside host's address.
type labRepository struct {
	*s3test.Server
	// caFile has the server's certificate.
	caFile string
}

func startLabRepository(t testing.TB) *labRepository {
	t.Helper()
	if _, err := os.Stat(s3test.Program); err != nil {
		t.Skipf("NOT TESTED: archives on S3: SeaweedFS is not installed (see .ci/run): %v", err)
	}

	server, err := s3test.Start(waittest.Context(t), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(server.Close)

	r := &labRepository{Server: server, caFile: filepath.Join(t.TempDir(), "ca.pem")}
	if err := os.WriteFile(r.caFile, server.CA, 0o644); err != nil {
		t.Fatal(err)
	}
	return r
}

// rclone runs a command for a path in the bucket, and returns its output.
func (r *labRepository) rclone(ctx context.Context, input []byte, command, path string, flags ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, "rclone", append([]string{
		command, ":s3:" + s3test.Bucket + "/" + path, "--config=/dev/null", "--ca-cert=" + r.caFile, "--s3-provider=Other", "--s3-no-check-bucket",
		"--s3-endpoint=" + r.Endpoint, "--s3-access-key-id=" + s3test.AccessKey, "--s3-secret-access-key=" + s3test.SecretKey,
	}, flags...)...)
	cmd.Env, cmd.Stdin = []string{}, bytes.NewReader(input)
	output, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("rclone %s %s: %w: %s", command, path, err, errorOutput(err))
	}
	return output, nil
}

func (r *labRepository) remove(ctx context.Context, path string) error {
	_, err := r.rclone(ctx, nil, "deletefile", path)
	return err
}

// truncate keeps the first half of a file.
func (r *labRepository) truncate(ctx context.Context, path string) error {
	content, err := r.rclone(ctx, nil, "cat", path)
	if err == nil {
		_, err = r.rclone(ctx, content[:len(content)/2], "rcat", path)
	}
	return err
}

// announce gives a lab that has not booted yet the secret's values, and the outside host as its name server. Members do not
// see the /etc/hosts of their node.
func (r *labRepository) announce(t *testing.T, lab *labtest.Lab) {
	t.Helper()
	for name, content := range map[string]string{
		"etc/resolv.conf":    fmt.Sprintf("nameserver %v\n", hostAddress(outsideHost)),
		"root/s3/endpoint":   "https://" + s3test.Host,
		"root/s3/access-key": s3test.AccessKey,
		"root/s3/secret-key": s3test.SecretKey,
		"root/s3/ca":         string(r.CA),
	} {
		path := filepath.Join(lab.Layer(), name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(content), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
}

// connect serves S3 and its name on the outside host, which must be running, until the test ends.
func (r *labRepository) connect(t *testing.T, lab *labtest.Lab) {
	t.Helper()
	var requests net.Listener
	var queries net.PacketConn
	address := func(port int) string { return net.JoinHostPort(hostAddress(outsideHost).String(), strconv.Itoa(port)) }

	err := labtest.InNetwork((&walkHosts{hosts: lab}).at(outsideHost, "/proc/1/ns/net"), func() (err error) {
		if requests, err = net.Listen("tcp4", address(443)); err != nil {
			return err
		}
		t.Cleanup(func() { _ = requests.Close() }) // nothing is buffered
		queries, err = net.ListenPacket("udp4", address(53))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = queries.Close() }) // nothing is buffered

	r.Serve(requests)
	go dns.ActivateAndServe(nil, queries, dns.HandlerFunc(answerForRepository)) //nolint:errcheck // it returns when the socket is closed
}

func answerForRepository(w dns.ResponseWriter, query *dns.Msg) {
	reply, question := new(dns.Msg).SetReply(query), query.Question[0]
	reply.RecursionAvailable = true

	switch {
	case dns.CanonicalName(question.Name) != dns.Fqdn(s3test.Host):
		reply.Rcode = dns.RcodeNameError
	case question.Qtype == dns.TypeA:
		header := dns.RR_Header{Name: question.Name, Rrtype: dns.TypeA, Class: dns.ClassINET}
		reply.Answer = []dns.RR{&dns.A{Hdr: header, A: hostAddress(outsideHost).AsSlice()}}
	}
	_ = w.WriteMsg(reply) // the client asks again
}
