package catalog

import (
	"bufio"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
)

// This file reads the two kinds of files in which pgBackRest describes its backups.

// Backup is one of PostgreSQL's base backups.
type Backup struct {
	// Label sorts by age.
	Label string
	// Prior is the full backup that a differential backup needs, or "".
	Prior    string
	Timeline Timeline
	// FirstWAL is the name of the first WAL file that the backup needs. It is consistent once the replay has reached Stop.
	FirstWAL string
	Stop     LSN
	// start is a position in FirstWAL.
	start LSN
	// Time is the earliest time that the backup can restore, by the database's clock.
	Time time.Time
	// Size is that of the database, and StoredSize that of the backup's own files.
	Size, StoredSize int64
	// HasPageErrors is true if the database had pages with wrong checksums.
	HasPageErrors bool
}

var backupLabel = regexp.MustCompile(`^[0-9]{8}-[0-9]{6}F(_[0-9]{8}-[0-9]{6}[DI])?$`)

// Index is the content of the file backup.info, or of archive.info, which lists no backups.
type Index struct {
	Database, Version string
	// Backups begins with the oldest.
	Backups []Backup
	// Passphrase encrypts the files below the index. It is empty unless the index itself is encrypted.
	Passphrase string
}

// ParseIndex reads an index.
func ParseIndex(info io.Reader) (index Index, err error) {
	fields := map[string]*string{"db db-system-id": &index.Database, "db db-version": &index.Version, "cipher cipher-pass": &index.Passphrase}
	err = readSections(info, func(section, label string, value []byte) error {
		if field := fields[section+" "+label]; field != nil {
			*field = strings.Trim(string(value), `"`)
		}
		if section != "backup:current" {
			return nil
		}

		var entry struct {
			Prior      string `json:"backup-prior"`
			FirstWAL   string `json:"backup-archive-start"`
			Start      string `json:"backup-lsn-start"`
			Stop       string `json:"backup-lsn-stop"`
			Seconds    int64  `json:"backup-timestamp-stop"`
			Size       int64  `json:"backup-info-size"`
			StoredSize int64  `json:"backup-info-repo-size-delta"`
			Error      bool   `json:"backup-error"`
		}
		if err := json.Unmarshal(value, &entry); err != nil {
			return err
		}
		start, startErr := ParseLSN(entry.Start)
		stop, stopErr := ParseLSN(entry.Stop)
		if startErr != nil || stopErr != nil || !backupLabel.MatchString(label) || !IsSegmentName(entry.FirstWAL) {
			return fmt.Errorf("the entry %.40q is invalid", label)
		}

		index.Backups = append(index.Backups, Backup{
			Label: label, Prior: entry.Prior, Timeline: TimelineOf(entry.FirstWAL), FirstWAL: entry.FirstWAL, Stop: stop, start: start,
			Time: time.Unix(entry.Seconds+1, 0).UTC(), // pgBackRest drops the fraction
			Size: entry.Size, StoredSize: entry.StoredSize, HasPageErrors: entry.Error,
		})
		return nil
	})
	slices.SortFunc(index.Backups, func(a, b Backup) int { return cmp.Compare(a.Label, b.Label) })
	return index, err
}

// Sources returns the labels of the backups whose files b can need. supd takes no incremental backups, but a user may.
func (b Backup) Sources(all []Backup) []string {
	labels := []string{b.Label}
	for _, earlier := range slices.Backward(all) {
		if earlier.Label == b.Prior {
			labels = append(labels, earlier.Label)
			b = earlier
		}
	}
	return labels
}

// Objects holds the sizes of files in a repository, by their path below the directory of all backups.
type Objects map[string]int64

// Fingerprint changes whenever a file appears, disappears or changes its size.
func (o Objects) Fingerprint() string {
	digest := sha256.New()
	for _, path := range slices.Sorted(maps.Keys(o)) {
		fmt.Fprintf(digest, "%q %d\n", path, o[path])
	}
	return fmt.Sprintf("%x", digest.Sum(nil)[:8])
}

// Manifest is what a backup consists of.
type Manifest struct {
	// Needs holds the least size of each file.
	Needs Objects
	// Tablespaces holds their directories by OID.
	Tablespaces map[string]string
	// TablespaceBytes holds the size of their restored files by OID.
	TablespaceBytes map[string]int64
}

// ParseManifest reads the file backup.manifest of a backup.
func ParseManifest(label string, text io.Reader) (Manifest, error) {
	m := Manifest{Needs: Objects{}, Tablespaces: map[string]string{}, TablespaceBytes: map[string]int64{}}
	suffix := ""
	err := readSections(text, func(section, key string, value []byte) error {
		switch {
		case section == "backup:option" && key == "option-compress-type" && string(value) != `"none"`:
			suffix = "." + strings.Trim(string(value), `"`)
		case section == "backup:target":
			return m.addTarget(value)
		case section == "target:file":
			return m.addFile(label, key+suffix, value)
		}
		return nil
	})
	return m, err
}

func (m Manifest) addTarget(value []byte) error {
	var target struct {
		Path string `json:"path"`
		OID  string `json:"tablespace-id"`
	}
	if err := json.Unmarshal(value, &target); err != nil {
		return err
	}
	if target.OID != "" {
		m.Tablespaces[target.OID] = target.Path
	}
	return nil
}

func (m Manifest) addFile(label, name string, value []byte) error {
	var file struct {
		Size       int64  `json:"size"`
		StoredSize int64  `json:"repo-size"`
		Reference  string `json:"reference"`
		Bundle     int64  `json:"bni"`
		Offset     int64  `json:"bno"`
	}
	if err := json.Unmarshal(value, &file); err != nil {
		return err
	}
	if file.Size == 0 { // pgBackRest creates an empty file without reading the repository
		return nil
	}

	if below, inTablespace := strings.CutPrefix(name, "pg_tblspc/"); inTablespace {
		oid, _, _ := strings.Cut(below, "/")
		m.TablespaceBytes[oid] += file.Size
	}

	if file.Bundle != 0 {
		name = fmt.Sprintf("bundle/%d", file.Bundle)
	}
	path := cmp.Or(file.Reference, label) + "/" + name
	m.Needs[path] = max(m.Needs[path], file.Offset+cmp.Or(file.StoredSize, file.Size))
	return nil
}

// Problem returns a clause about the first file that is missing or truncated, or "" if the backup is complete.
func (m Manifest) Problem(listed Objects) string {
	for _, path := range slices.Sorted(maps.Keys(m.Needs)) {
		size, exists := listed[path]
		if !exists {
			return "the file " + path + " is missing"
		}
		if size < m.Needs[path] {
			return "the file " + path + " is truncated"
		}
	}
	return ""
}

// readSections calls visit for each line of the form KEY=JSON. It fails unless the file ends with pgBackRest's checksum.
func readSections(text io.Reader, visit func(section, key string, value []byte) error) error {
	const maxLine = 16 << 20 // the line of a file lists all of its damaged pages
	lines := bufio.NewScanner(text)
	lines.Buffer(nil, maxLine)

	section, complete := "", false
	for lines.Scan() {
		line := lines.Text()
		if line == "" {
			continue
		}
		if strings.HasPrefix(line, "[") {
			section = strings.Trim(line, "[]")
			continue
		}

		key, value, found := cutValue(line)
		if !found {
			return errors.New("a line is incomplete")
		}
		if err := visit(section, key, []byte(value)); err != nil {
			return err
		}
		complete = key == "backrest-checksum"
	}

	if err := lines.Err(); err != nil {
		return err
	}
	if !complete {
		return errors.New("the end is missing")
	}
	return nil
}

// cutValue splits a line at the first equals sign that valid JSON follows, because a file's name can contain that sign.
func cutValue(line string) (key, value string, found bool) {
	for i, c := range line {
		if c == '=' && json.Valid([]byte(line[i+1:])) {
			return line[:i], line[i+1:], true
		}
	}
	return "", "", false
}
