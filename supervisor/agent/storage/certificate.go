package storage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/agent/failure"
	"supd/supervisor/agent/render"
	"supd/supervisor/api"
	"supd/supervisor/pki"
	"supd/supervisor/spec"
)

// SignMember has the leader sign the key of one of this node's members.
type SignMember func(ctx context.Context, in api.MemberCertificateRequest) (api.MemberCertificate, error)

// The files in a member's TLS directory.
const (
	keyFile         = "tls.key"
	certificateFile = "tls.crt"
	caFile          = "ca.crt"
)

// signTimeout bounds a request for a certificate.
const signTimeout = 10 * time.Second

// CertificateID identifies one of a member's certificates.
type CertificateID struct {
	Serial    string    `json:"serial"`
	ExpiresAt time.Time `json:"expiresAt"`
}

// heldCertificate is the content of a member's TLS directory.
type heldCertificate struct {
	pki.MemberCertificate        // zero if the files are missing or do not match
	key                   []byte // nil if it is missing or damaged
	caStamp               string
}

func (h heldCertificate) id() CertificateID {
	return CertificateID{Serial: h.Serial, ExpiresAt: h.Until}
}

// isCurrent reports whether a certificate is young enough, and has the names and the CA that the View specifies.
func (h heldCertificate) isCurrent(names []string, caStamp string, now time.Time) bool {
	renewAt := h.Until.Add(spec.CertificateRenewal - spec.CertificateLifetime)
	return h.Contains(now) && now.Before(renewAt) && slices.Equal(h.Names, names) && h.caStamp == caStamp
}

// provideCertificate prepares the TLS directory for a start. If the leader cannot sign, a valid certificate from an
// earlier start is good enough.
func (mb *Member) provideCertificate(ctx context.Context) error {
	dir := mb.renderer.TLSDir()
	if mb.part.Template.TLS == spec.TLSOff {
		return os.RemoveAll(dir)
	}
	if err := render.MakeDir(dir, 0o755); err != nil {
		return err
	}

	held, err := mb.refreshCertificate(ctx)
	if err != nil && !held.Contains(time.Now()) {
		return failure.Newf(spec.ReasonCertificateMissing, "%v", err)
	}
	if err != nil {
		mb.opts.Logger.Warn("failed to renew the member's certificate, starting with the previous one",
			"namespace", mb.part.Key.Namespace, "member", mb.part.Key.Name(), "err", err)
	}
	if err := mb.writeKey(held.key); err != nil { // the revision may have other users
		return err
	}

	if !mb.step.Init { // some processes are already running
		return nil
	}
	return mb.Save(func(m *SavedState) {
		clear(m.Certificates)
		for _, p := range mb.part.Template.Processes {
			m.Certificates[p.Name] = held.id()
		}
	})
}

// RenewCertificate replaces the certificate of a running member if that is due. It returns the one in the member's
// directory, even with an error, and those that the processes have loaded.
func (mb *Member) RenewCertificate(ctx context.Context) (current CertificateID, loaded map[string]CertificateID, err error) {
	held, renewErr := mb.refreshCertificate(ctx)
	saved, err := mb.Load()
	if err != nil {
		return held.id(), nil, err
	}
	return held.id(), saved.Certificates, renewErr
}

// refreshCertificate returns the member's certificate after replacing it if necessary. The key stays the same, so a
// process never finds files that do not match.
func (mb *Member) refreshCertificate(ctx context.Context) (heldCertificate, error) {
	held, err := mb.readCertificate()
	if err != nil || mb.isCurrent(held) {
		return held, err
	}

	renewed, err := mb.requestCertificate(ctx, held.key)
	if err != nil {
		return held, fmt.Errorf("cannot get a new certificate: %w", err)
	}
	if !mb.isCurrent(renewed) { // an error delays the next request
		return renewed, errors.New("the new certificate is already outdated. Check that this node has the same time and version as the leader")
	}
	return renewed, nil
}

func (mb *Member) isCurrent(held heldCertificate) bool {
	v := mb.opts.Views.View()
	ca := v.SecretValues(mb.part.Key.Namespace, spec.SecretRef{Name: spec.CASecret})[spec.CACertificateKey]
	return held.isCurrent(v.CertificateNames(mb.part.Member), ca.Stamp(), time.Now())
}

// readCertificate treats damaged and unreadable files as missing, because new ones can replace them.
func (mb *Member) readCertificate() (held heldCertificate, err error) {
	saved, err := mb.Load()
	if err != nil {
		return held, err
	}
	files := map[string][]byte{}
	for _, name := range []string{keyFile, certificateFile, caFile} {
		if text, err := readMemberFile(mb.renderer.TLSDir(), name, render.MaxFile); err == nil {
			files[name] = []byte(text)
		}
	}

	held.caStamp = saved.CAStamp
	if _, err := pki.ParseMemberKey(files[keyFile]); err == nil {
		held.key = files[keyFile]
	}
	if cert, err := pki.ParseMemberCertificate(files[certificateFile], files[keyFile], files[caFile]); err == nil {
		held.MemberCertificate = cert
	}
	return held, nil
}

// requestCertificate has the leader sign a key, or a new one if that is nil, and writes the files.
func (mb *Member) requestCertificate(ctx context.Context, keyPEM []byte) (held heldCertificate, err error) {
	held.key = keyPEM
	if keyPEM == nil {
		if held.key, err = pki.NewMemberKey(); err != nil {
			return held, err
		}
	}
	key, err := pki.ParseMemberKey(held.key)
	if err != nil {
		return held, err
	}
	request, err := pki.NewRequest(key)
	if err != nil {
		return held, err
	}

	ctx, cancel := context.WithTimeout(ctx, signTimeout)
	defer cancel()
	signed, err := mb.opts.SignMember(ctx, api.MemberCertificateRequest{Namespace: mb.part.Key.Namespace, Member: mb.part.Key.Name(), Request: string(request)})
	if err != nil {
		return held, err
	}
	if held.MemberCertificate, err = pki.ParseMemberCertificate([]byte(signed.Certificate), held.key, []byte(signed.CA)); err != nil {
		return held, err
	}
	held.caStamp = signed.CAStamp

	if keyPEM == nil {
		if err := mb.writeKey(held.key); err != nil {
			return held, err
		}
	}
	if err := replaceFile(filepath.Join(mb.renderer.TLSDir(), caFile), []byte(signed.CA), 0o644, -1); err != nil {
		return held, err
	}
	if err := replaceFile(filepath.Join(mb.renderer.TLSDir(), certificateFile), []byte(signed.Certificate), 0o644, -1); err != nil {
		return held, err
	}
	return held, mb.Save(func(m *SavedState) { m.CAStamp = signed.CAStamp })
}

func (mb *Member) writeKey(key []byte) error {
	return mb.writePrivateFile(filepath.Join(mb.renderer.TLSDir(), keyFile), key)
}

// writePrivateFile makes a file readable for the member's users only. PostgreSQL accepts only a key that belongs to its own
// user or to root, so a file with several readers belongs to root and has an access control list.
func (mb *Member) writePrivateFile(path string, content []byte) error {
	readers, err := mb.renderer.KeyReaders()
	switch {
	case err != nil:
		return err
	case !mb.renderer.Privileged:
		return replaceFile(path, content, 0o600, -1)
	case len(readers) == 1:
		return replaceFile(path, content, 0o600, int(readers[0]))
	}

	if err := replaceFile(path, content, 0o600, os.Geteuid()); err != nil {
		return err
	}
	need := map[uint32]uint16{}
	for _, uid := range readers {
		need[uid] = aclReadFile
	}
	file, err := os.OpenInRoot(filepath.Split(path))
	if err == nil {
		err = errors.Join(grant(file, need), file.Close())
	}
	if errors.Is(err, unix.EOPNOTSUPP) {
		return failure.Newf(spec.ReasonFileFailed, "cannot share the file %s among the member's users, because the file system of %s "+
			"does not support access control lists. Run all processes and init steps as one user", filepath.Base(path), mb.opts.DataDir)
	}
	return err
}

// replaceFile replaces a file by renaming. An owner of -1 leaves the file to supd's user.
func replaceFile(path string, content []byte, mode fs.FileMode, owner int) error {
	f := render.File{Base: filepath.Dir(path), Rel: filepath.Base(path), Content: content, Mode: mode, UID: owner, GID: -1}
	if err := f.Write(); err != nil {
		return render.WriteFailure(f.Rel, err)
	}
	return nil
}
