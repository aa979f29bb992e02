// Package catalog makes the decisions of an archive, as pure functions of what a repository lists: which backups are
// complete, which times can be restored, which lineage and backup a restore uses, and what may expire.
package catalog

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"supd/supervisor/spec"
)

// RecordFile is the name of the record in a lineage's directory. It is not encrypted, so that a restore can tell a wrong
// passphrase from a wrong name.
const RecordFile = "supd-record"

// Record is what the last check has written into a lineage. It is stored as one line of KEY=VALUE words.
type Record struct {
	// From and Until are the earliest and the latest time that the lineage has archived. They are zero until a check has
	// found a backup.
	From, Until time.Time
	Checked     time.Time
	// Database identifies the database, if the software has such an ID.
	Database string
	// Version is the major version, if an upgrade changes that ID.
	Version string
	// Own has the keys of the database's archive. It also keeps those of later versions.
	Own map[string]string
}

// recordWord is the form that every release requires of each word.
var recordWord = regexp.MustCompile(`^([a-z_]+)=([[:alnum:].:/_+-]*)$`)

// ParseRecord reads a record. Empty text gives an empty record.
func ParseRecord(text string) (Record, error) {
	r := Record{Own: map[string]string{}}
	for word := range strings.FieldsSeq(text) {
		match := recordWord.FindStringSubmatch(word)
		if match == nil {
			return Record{}, fmt.Errorf("%.40q is not a key with a value", word)
		}
		r.Own[match[1]] = match[2]
	}

	for key, field := range r.texts() {
		*field = r.Own[key]
		delete(r.Own, key)
	}
	for key, field := range r.times() {
		if value := r.Own[key]; value != "" {
			parsed, err := time.Parse(spec.RestoreTimeLayout, value)
			if err != nil {
				return Record{}, fmt.Errorf("the key %s is not a time", key)
			}
			*field = parsed
		}
		delete(r.Own, key)
	}
	return r, nil
}

func (r *Record) texts() map[string]*string {
	return map[string]*string{"database": &r.Database, "version": &r.Version}
}

func (r *Record) times() map[string]*time.Time {
	return map[string]*time.Time{"from": &r.From, "until": &r.Until, "checked": &r.Checked}
}

// Format returns the text of the record. It fails for a value that ParseRecord would refuse.
func (r Record) Format() (string, error) {
	values := map[string]string{}
	maps.Copy(values, r.Own)
	for key, field := range r.texts() {
		values[key] = *field
	}
	for key, field := range r.times() {
		if !field.IsZero() {
			values[key] = field.UTC().Format(spec.RestoreTimeLayout)
		}
	}

	var words []string
	for _, key := range slices.Sorted(maps.Keys(values)) {
		word := key + "=" + values[key]
		if !recordWord.MatchString(word) {
			return "", fmt.Errorf("a record cannot hold %.40q", word)
		}
		if values[key] != "" {
			words = append(words, word)
		}
	}
	return strings.Join(words, " ") + "\n", nil
}
