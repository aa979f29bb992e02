package system

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"supd/supervisor/client"
	"supd/supervisor/pki"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// newTeam creates an account that is limited to namespace shop, and returns its client.
func (u *rolling) newTeam() *client.Client {
	u.Helper()
	// A cluster that a later release formed is restricted from the start. The first release lacks the route.
	if _, err := u.apis[0].Unrestrict(u.Context(), client.WriteOptions{}); err != nil && spec.CodeOf(err) != spec.CodeNotFound {
		u.Fatal(err)
	}
	made, err := u.apis[0].CreateAccount(u.Context(), "team", client.AccountRequest{Role: spec.RoleOperator, Namespaces: []string{"shop"}}, client.WriteOptions{})
	if err != nil {
		u.Fatal(err)
	}
	trusting, err := pki.Trusting([]byte(made.CA), nil)
	if err != nil {
		u.Fatal(err)
	}
	config, err := os.ReadFile(filepath.Join(u.dir, nodeName(1), "supd.yaml"))
	addr := regexp.MustCompile(`(?m)^api: "?([0-9.:]+)`).FindSubmatch(config)
	if addr == nil {
		u.Fatalf("no address of the API in %s: %v", config, err)
	}
	team, err := client.New("https://"+string(addr[1]), client.Options{Token: made.Token, TLS: trusting})
	if err != nil {
		u.Fatal(err)
	}
	u.Cleanup(team.Close)
	return team
}

// applyAsTeam applies a set that names no user, and so runs as the daemon's user.
func (u *rolling) applyAsTeam(team *client.Client) error {
	s := set(1)
	s.Metadata = spec.Meta{Namespace: "shop", Name: "theirs"}
	_, _, err := team.PutStatefulSet(u.Context(), s, client.WriteOptions{})
	return err
}

func (u *rolling) execAsTeam(team *client.Client) error {
	s, err := team.Exec(u.Context(), "shop", "theirs-0", client.ExecOptions{Command: []string{"true"}})
	if err == nil {
		s.Close()
	}
	return err
}

// teamGoesOn checks that the team may still do what it did before the upgrade, and that the cluster's status reports that.
func (u *rolling) teamGoesOn(team *client.Client) {
	u.Helper()
	waittest.Until(u, "the team works", func() error { return errors.Join(u.applyAsTeam(team), u.execAsTeam(team)) })
	u.statusTells("(team in shop) supctl cluster restrict")
}

// restrict restricts the cluster. The team's member keeps running, but the team can no longer change it or run commands in it.
func (u *rolling) restrict(team *client.Client) {
	u.Helper()
	waittest.Until(u, "the cluster is restricted", func() error {
		_, err := u.apis[0].Restrict(u.Context(), client.WriteOptions{})
		return err
	})
	u.statusTells("statefulset shop/theirs violates the rules of its namespace")
	for _, err := range []error{u.applyAsTeam(team), u.execAsTeam(team)} {
		if e, ok := errors.AsType[*spec.Error](err); !ok || e.Reason != spec.ReasonNotAllowed {
			u.Errorf("the team of a restricted cluster got %v, want the reason NotAllowed", err)
		}
	}
	u.same()
}

func (u *rolling) statusTells(text string) {
	u.Helper()
	waittest.Until(u, "the status reports "+text, func() error {
		st, err := u.apis[0].Cluster(u.Context())
		if err == nil && !strings.Contains(fmt.Sprint(st.Open), text) {
			err = fmt.Errorf("open: %v", st.Open)
		}
		return err
	})
}
