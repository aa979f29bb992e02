package manager

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"supd/supervisor/sys/boottime"
)

// unmanagedLimit is how long the status command runs without the resident process before it says so. A restart takes less.
const unmanagedLimit = 15 * time.Second

// Report holds the KEY=VALUE words that the status command prints.
type Report []string

// Add appends a key, unless its value is the empty string.
func (r *Report) Add(key string, value any) {
	if text := fmt.Sprint(value); text != "" {
		*r = append(*r, key+"="+text)
	}
}

func (r Report) String() string { return strings.Join(r, " ") }

// NoteWeakened must precede the repair of a setting that a guarantee depends on. The next reports name the setting.
func (c *Call) NoteWeakened(setting string) {
	c.Say("restoring %s, which failover depends on", setting)
	c.shared.Weakened = weakening{Setting: setting}
	c.TrySave()
}

// NameOutsiders adds to the report the hosts of clients that are not members, but can acknowledge commits. They stay
// connected, because they would return immediately and acknowledge commits between two reports.
func (c *Call) NameOutsiders(hosts ...string) { c.outsiders = append(c.outsiders, hosts...) }

// OutsideReplicas returns the value that names such hosts in a report, or "" if there is none.
func OutsideReplicas(hosts []string) string {
	if len(hosts) == 0 {
		return ""
	}
	var named []string
	for _, host := range hosts {
		named = addOutsider(named, host)
	}
	return "outside-replica:" + strings.Join(named, ",")
}

// BeginGrace must precede the promotion of a member that is not the primary yet.
func (c *Call) BeginGrace() {
	c.shared.PromotedAt = boottime.Now()
	c.TrySave()
}

// GateMayOpen reports whether the members keep up, or the primary is new and has not had a replica.
func (c *Call) GateMayOpen(membersKeepUp bool) bool {
	return c.shared.gateMayOpen(membersKeepUp, boottime.Now())
}

// Publish prints the output of the status command.
func (c *Call) Publish(report Report) error {
	weakened := &c.shared.Weakened
	if len(c.outsiders) > 0 || weakened.Setting == "" {
		return c.PublishWithoutRepairs(report)
	}

	report.Add("weakened", weakened.Setting)
	err := c.PublishWithoutRepairs(report)
	if err == nil && c.isFromDaemon() {
		weakened.Reported = true
	}
	return err
}

// PublishWithoutRepairs is Publish, but leaves a restored setting for a later report.
func (c *Call) PublishWithoutRepairs(report Report) error {
	hasNotice := slices.ContainsFunc(report, func(word string) bool { return strings.HasPrefix(word, "notice=") })
	isObserved := len(report) > 1 // supd accepts no other key beside a refusal
	if c.shared.Unmanaged.Held(!c.resident, boottime.Now(), unmanagedLimit) && isObserved && !hasNotice {
		report.Add("notice", "no-manager")
	}

	_, daemonExcludes := c.Env.Lookup("SUP_EXCLUDED")
	onlyRefuses := len(report) == 1 && strings.HasPrefix(report[0], "refusing=")
	if daemonExcludes && !onlyRefuses && !c.cannotExclude {
		report = slices.Insert(report, 0, "excludes=true")
	}

	if len(c.outsiders) > 0 {
		report.Add("weakened", OutsideReplicas(c.outsiders))
	}

	c.TrySave() // a full disk must not hide the server's status
	c.published = true
	_, err := fmt.Fprintln(c.Stdout, report)
	return err
}

// Refusal is a server's reason for refusing supd's session. Any answer proves that a server is alive, and it may still serve
// its other sessions. The readiness probe therefore succeeds, and the status command reports the refusal.
type Refusal struct {
	// Word is one of the constants below, or "" if the server accepts sessions.
	Word string `json:"word"`
	// Message is the server's answer, if Word is RefusedOtherwise.
	Message string `json:"message,omitempty"`
}

// The values of the key refusing that all databases have.
const (
	RefusedWhenFull  = "connections"
	RefusedLogin     = "password"
	RefusedOtherwise = "error"
)

// Explain prints the message of a refusal that has no word of its own. Such an answer may come from a failed disk, which must
// not keep the primary from being replaced, so Explain then fails.
func (c *Call) Explain(ctx context.Context, refusal Refusal, disk Disk) error {
	if refusal.Word != RefusedOtherwise {
		return nil
	}
	fmt.Fprintf(c.Stdout, "message=%s\n", strings.ReplaceAll(refusal.Message, "\n", " "))

	dir, err := c.DataDir()
	if err != nil {
		return err
	}
	return disk.Probe(ctx, dir)
}

// PublishRefusal prints the status of a server that supd cannot observe.
func (c *Call) PublishRefusal(ctx context.Context, refusal Refusal, disk Disk) error {
	if err := c.Explain(ctx, refusal, disk); err != nil {
		return err
	}
	return c.PublishWithoutRepairs(Report{"refusing=" + refusal.Word})
}
