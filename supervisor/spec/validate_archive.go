package spec

import (
	"errors"
	"regexp"
	"slices"
	"strings"
)

var (
	bucketURL = regexp.MustCompile(`^s3://[a-z0-9][a-z0-9._-]{1,62}(/[\w=+@-][\w.=+@-]*)*/?$`)
	// lineageID is the time at which a lineage began, and a digest of its set's UID.
	lineageID = regexp.MustCompile(`^\d{8}-\d{6}-[0-9a-f]{6}$`)
)

const maxBucketURL = 512

func checkBucketURL(url string) error {
	if len(url) > maxBucketURL || !bucketURL.MatchString(url) { // the URL is not quoted, because it may contain credentials
		return errors.New("expected s3://BUCKET or s3://BUCKET/PREFIX, with letters, digits and the characters - _ . = + @. " +
			"The bucket's name must be in lowercase. The endpoint and the credentials belong in the secret")
	}
	return nil
}

// archive checks the archive and restore blocks, and the fields that conflict with them.
func (v *validator) archive(s *StatefulSetSpec) {
	if a := s.Archive; a != nil {
		const at = "spec.archive"
		v.oneDatabase(at, s)
		v.repository(at+".to", at+".secret", a.To, a.Secret)
		v.archiveSchedule(at, a)
		v.limits(at+".limits", a.Limits)
		for i, b := range (Template{Processes: s.Processes}).Backups() {
			if IsArchiveBackup(b.Name) {
				v.bad(indexed("spec.processes[0].backups", i)+".name", "the archive has a backup named %s. Choose another name", b.Name)
			}
		}
	}

	if r := s.Restore; r != nil {
		const at = "spec.restore"
		v.oneDatabase(at, s)
		v.repository(at+".from", at+".secret", r.From, r.Secret)
		v.restoreSource(at, r)
	}
}

// oneDatabase checks that the members of a set hold one database between them.
func (v *validator) oneDatabase(at string, s *StatefulSetSpec) {
	if len(s.Volumes) == 0 {
		v.bad(at, "a volume is required for the database's data, but the set has no volumes")
	}
	if s.Failover == nil && s.Replicas != nil && *s.Replicas > 1 {
		v.bad(at, "an archive holds one database, but the %d members of a set without failover each have their own. "+
			"Add a failover block, or set replicas to 1", *s.Replicas)
	}
}

func (v *validator) repository(at, secretAt, repository, secret string) {
	switch {
	case IsBucket(repository):
		v.err(at, checkBucketURL(repository))
		if secret == "" {
			v.bad(secretAt, "S3 requires a secret with the keys endpoint, access-key and secret-key")
		}
	case strings.HasPrefix(repository, "/"):
		v.err(at, checkAbsolute(repository))
	case repository == "":
		v.bad(at, "a repository is required, as s3://BUCKET/PREFIX or as the absolute path of a directory that all nodes share")
	default: // the value is not quoted, because it may contain credentials
		v.bad(at, "this kind of repository is not supported. Specify s3://BUCKET/PREFIX, or the absolute path of a directory that all nodes share")
	}
	if secret != "" {
		v.err(secretAt, CheckSecretName(secret))
	}
}

func (v *validator) archiveSchedule(at string, a *ArchiveSpec) {
	every := orDefault(a.Every, DefaultArchiveEvery)
	v.schedule(at, Backup{Every: every, At: a.At})
	if keep := Duration(a.Retention()); keep < every {
		v.bad(at+".keep", "must be at least the interval between base backups, which is %s, got %s", every, keep)
	}
	if testEvery := orDefault(a.TestEvery, DefaultArchiveTestEvery); testEvery < minBackupInterval {
		v.bad(at+".testEvery", "must be at least %s, got %s", minBackupInterval, testEvery)
	}
}

func (v *validator) restoreSource(at string, r *RestoreSpec) {
	names := strings.SplitN(r.Set, "/", 2)
	if slices.ContainsFunc(names, func(name string) bool { return CheckLabel(name) != nil }) {
		v.bad(at+".set", "expected the name of the set that wrote the archive, as SET or NAMESPACE/SET, got %q", r.Set)
	}
	if r.Lineage != "" && !lineageID.MatchString(r.Lineage) {
		v.bad(at+".lineage", "%q is not the ID of a lineage, such as 20260301-140500-1a2b3c. To see the IDs, run: supctl archive list SET", r.Lineage)
	}
	if r.Time != "" {
		_, err := ParseTime(r.Time)
		v.err(at+".time", err)
	}
}

// repositories checks the rule of a namespace that lists its repositories on S3.
func (v *validator) repositories(prefixes []string) {
	for i, prefix := range prefixes {
		v.err(indexed("spec.repositories", i), checkBucketURL(prefix))
	}
}

// programArchive checks the archive block of a Program, which may be nil.
func (v *validator) programArchive(p *ProgramSpec) {
	a := p.Archive
	if a == nil {
		return
	}

	for _, command := range []struct {
		name string
		argv []string
	}{{"base", a.Base}, {"check", a.Check}, {"test", a.Test}, {"restore", a.Restore}} {
		at := "spec.archive." + command.name
		if len(command.argv) == 0 || strings.TrimSpace(command.argv[0]) == "" {
			v.bad(at, "a command is required")
		}
		v.arguments(at, command.argv)
	}
	if v.atMost("spec.archive.scripts", len(a.Scripts), maxItems) {
		v.scripts("spec.archive.scripts", a.Scripts)
	}
}
