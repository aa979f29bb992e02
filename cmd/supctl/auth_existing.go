package main

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"strconv"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// The reasons for which auth create fails when it is repeated. The first is the daemon's.
const (
	reasonAccountExists = "AccountExists"
	reasonFileExists    = "FileExists"
)

// ensureAccount is createAccount with --if-not-exists.
func (a *app) ensureAccount(ctx context.Context, name string, in client.AccountRequest, f authCreate) error {
	if len(f.files(name)) == 0 && a.outputFile() != nil {
		return usagef("--if-not-exists cannot write the token to a redirected file, because the shell empties that file when you repeat the command. " +
			"Use --out FILE")
	}

	refusal := a.createAccount(ctx, name, in, f)
	if e, ok := errors.AsType[*spec.Error](refusal); !ok || (e.Reason != reasonAccountExists && e.Reason != reasonFileExists) {
		return refusal
	}

	// The account or its files already exist. The command succeeds only if the account matches the request.
	return a.withClient(func(c *client.Client) error {
		list, err := c.Accounts(ctx)
		if err != nil {
			return err
		}
		account, found := xslices.Find(list.Items, func(x spec.Account) bool { return x.Metadata.Name == name })
		if !found {
			return refusal
		}
		if how := accountDifference(account, in, f.kind()); how != "" {
			return spec.Errorf(spec.CodeConflict, "account %s already exists, but %s. To replace it, revoke it first: supctl auth revoke %[1]s", name, how)
		}
		return a.printExisting(account, f)
	})
}

// accountDifference returns why an account cannot stand in for the requested one, or "".
func accountDifference(x spec.Account, in client.AccountRequest, kind string) string {
	switch {
	case x.Status.Expired:
		return "it has expired"
	case x.Spec.Role != in.Role:
		return "its role is " + string(x.Spec.Role)
	case namespacesWord(x.Spec.Namespaces) != namespacesWord(in.Namespaces) || len(x.Spec.Namespaces) != len(in.Namespaces):
		return "it has access to different namespaces (" + namespacesWord(x.Spec.Namespaces) + ")"
	case x.Spec.Kind != kind:
		return "its kind is " + x.Spec.Kind
	}
	return ""
}

func (a *app) printExisting(account spec.Account, f authCreate) error {
	name := account.Metadata.Name
	for _, file := range f.files(name) {
		if info, err := os.Stat(file); err != nil || info.Size() == 0 {
			a.notef("warning: %s is missing or empty, and the credentials of an existing account cannot be retrieved. "+
				"If you have lost them, revoke the account and create it again", file)
			break
		}
	}
	switch {
	case a.isData():
		return a.writeCredentials(client.Credentials{Account: account}, client.Unchanged)
	case len(f.files(name)) == 0: // standard output is for the token
		a.notef("account/%s unchanged", name)
	default:
		a.printf("account/%s unchanged\n", name)
	}
	return nil
}

// writeCredentials prints the outcome of auth create in the format of -o.
func (a *app) writeCredentials(out client.Credentials, result string) error {
	doc, err := json.Marshal(out)
	if err != nil {
		return spec.Errorf(spec.CodeInternal, "cannot encode the output: %v", err)
	}
	return a.writeDoc(withField(doc, `"result":`+strconv.Quote(result)))
}
