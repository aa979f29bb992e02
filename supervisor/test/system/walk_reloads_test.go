package system

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// reloader is a program that answers HTTP requests as its file says. In the files, %d is the number of the change, which it answers.
type reloader struct {
	name, process, good string
	wrong               []string
}

var reloaders = []reloader{
	{
		name: "nginx",
		process: `image = "nginx"
			hook "on_reload" { command = ["sh", "-c", "nginx -t && kill -HUP $MAINPID"] }
			file "/etc/nginx/conf.d/default.conf" { content = %q }`,
		good:  "server { listen 8080; return 200 %d; }",
		wrong: []string{"server { listen 8080; return 503 %d; }", "server { listen 8008; return 200 %d; }", "server { unknown %d; }"},
	},
	{
		name: "perl", // it needs five seconds to install its handler, and another five to load its file
		process: `command = ["perl", "/opt/slow.pl", "${member.ip}"]
			hook "on_reload" { signal = "SIGHUP" }
			restart { never_on = [78] }
			file "/opt/slow.conf" { content = %q }
			file "/opt/slow.pl" {
				content = <<-END
					use IO::Socket::INET;
					sub load { open my $file, "<", "/opt/slow.conf"; ($status, $body) = split " ", <$file>; exit $status if $status < 100 }
					sleep 5;
					load;
					@SIG{"HUP", "ALRM", "PIPE"} = (sub { alarm 5 }, \&load, "IGNORE");
					$listener = IO::Socket::INET->new(LocalAddr => "$ARGV[0]:8080", Listen => 50, ReuseAddr => 1) or die $@;
					while (1) {
						my $client = $listener->accept or next;
						sysread $client, my $request, 4096;
						print $client "HTTP/1.0 $status Status\r\n\r\n$body";
					}
				END
			}`,
		good:  "200 %d",
		wrong: []string{"503 %d", "78 %d", "1 %d"},
	},
}

// reloading is a set of TestLongWalkChanges whose changes are reloads. Its judge is a client of the members.
type reloading struct {
	reloader
	t     *testing.T
	world *walkProcesses
	api   *client.Client
	rand  *rand.Rand
	ips   []string
	// untried has the indexes of the wrong files that come before any is repeated.
	untried []int
}

// walk begins with a set that has never worked. Each round makes a mistake, and then undoes or corrects it with one command.
func (r *reloading) walk(end time.Time) error {
	if _, err := exec.LookPath(r.name); err != nil {
		r.t.Logf("NOT TESTED: reloads of %s: %v", r.name, err)
		return nil
	}

	lastGood := 1
	if err := r.makeMistake(0, 5*time.Second); err != nil {
		return err
	}
	if err := r.repair(lastGood); err != nil {
		return err
	}

	for change := 2; (change == 2 || time.Now().Before(end)) && !r.t.Failed(); change += 2 {
		if err := r.makeMistake(change, time.Duration(3+r.rand.IntN(60))*time.Second); err != nil {
			return err
		}
		if r.rand.IntN(2) == 0 {
			lastGood = change + 1
		}
		if err := r.repair(lastGood); err != nil {
			return err
		}
	}
	return nil
}

// makeMistake applies a wrong file, and waits for the result for a limited time.
func (r *reloading) makeMistake(change int, patience time.Duration) error {
	before := r.answers()
	if len(r.untried) == 0 {
		r.untried = r.rand.Perm(len(r.wrong))
	}
	file := fmt.Sprintf(r.wrong[r.untried[0]], change)
	r.untried = r.untried[1:]

	if err := r.apply(file, patience); err == nil {
		return fmt.Errorf("apply --wait succeeded with the file %q", file)
	}
	if now := r.answers(); len(now) > 0 && !slices.Equal(now[:2], before[:2]) {
		return fmt.Errorf("the members answer %q after the file %q, want it to reach only the last one", now, file)
	}
	return nil
}

// repair applies a good file, which all members must serve as soon as the command has succeeded.
func (r *reloading) repair(change int) error {
	if err := r.apply(fmt.Sprintf(r.good, change), walkHeal); err != nil {
		return fmt.Errorf("the good file has not repaired the set: %w", err)
	}

	err := waittest.Retry(waittest.Patience, func() error {
		r.ips = nil
		for ordinal := range 3 {
			m, _, err := client.Get[spec.Member](r.t.Context(), r.api, client.Members, spec.DefaultNS, spec.MemberName(r.name, ordinal), client.ReadOptions{})
			if err != nil {
				return err
			}
			r.ips = append(r.ips, m.Spec.IP)
		}
		return nil
	})
	if got, want := r.answers(), slices.Repeat([]string{fmt.Sprint("200 ", change)}, 3); err == nil && !slices.Equal(got, want) {
		return fmt.Errorf("the members answer %q after apply --wait, want %q", got, want)
	}
	return err
}

// apply repeats the command only if it has failed to reach the cluster.
func (r *reloading) apply(file string, timeout time.Duration) (outcome error) {
	definition := fmt.Sprintf(`statefulset %q {
		replicas     = 3
		on_node_loss = "Keep"
		process "main" {
			%s
			port "http" { port = 8080 }
			readiness {
				http { port = 8080 }
				timeout = "10s"
			}
		}
	}`, r.name, fmt.Sprintf(r.process, file))

	unsent := waittest.Retry(waittest.Patience, func() error {
		command := r.world.command(1, "supctl", "apply", "-f", "-", "--wait", "--timeout", timeout.String())
		command.Stdin = strings.NewReader(definition)
		out, err := command.CombinedOutput()
		r.t.Logf("%s: the file %q: %v", r.name, file, err)
		if outcome = err; err != nil {
			outcome = fmt.Errorf("%w: %s", err, out)
		}
		if strings.Contains(string(out), "statefulset/"+r.name) {
			return nil
		}
		return outcome
	})
	return cmp.Or(unsent, outcome)
}

// answers returns the status and the body that each member answers, or its error.
func (r *reloading) answers() (all []string) {
	caller := http.Client{Timeout: waittest.Patience, Transport: &http.Transport{DisableKeepAlives: true}}
	for _, ip := range r.ips {
		var body []byte
		response, err := caller.Get("http://" + ip + ":8080/")
		if err == nil {
			body, err = io.ReadAll(response.Body)
			err = errors.Join(err, response.Body.Close())
		}
		if err != nil {
			all = append(all, err.Error())
			continue
		}
		all = append(all, fmt.Sprintf("%d %s", response.StatusCode, body))
	}
	return all
}
