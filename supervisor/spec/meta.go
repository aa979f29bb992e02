// Package spec defines supd's objects and their rules: types, defaults, validation, names, the revision hash and error
// codes. It is pure: it uses no clock, randomness, I/O or third-party libraries.
package spec

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Meta is the metadata of every object. The JSON keys match those of Kubernetes.
type Meta struct {
	// The namespace of the object. Default: the namespace given with supctl -n, or the namespace named default.
	Namespace string `json:"namespace,omitempty"`
	// The name of the object. It can contain lowercase letters, digits and hyphens, and cannot start or end with a hyphen.
	// A Program can also be named after an image, such as mysql:8.4.
	Name string `json:"name"`
	// Set by the server. It distinguishes the object from earlier objects with the same name.
	UID string `json:"uid,omitempty"`
	// Set by the server. It increases with every change to spec, and never with a change to status.
	Generation uint64 `json:"generation,omitempty"`
	// Set by the server. It is the Raft index of the last change to the object, for use with --if-version.
	ResourceVersion uint64 `json:"resourceVersion,omitempty"`
	// Set by the server. It is the time when the object was created.
	CreatedAt *time.Time `json:"creationTimestamp,omitempty"`
	// Labels for selecting objects, for example with supctl get -l.
	Labels map[string]string `json:"labels,omitempty"`
	// Arbitrary key-value data for users and tools. supd interprets only the keys that start with supd/.
	Annotations map[string]string `json:"annotations,omitempty"`
}

// Key returns "namespace/name", which identifies the object in tables and messages.
func (m Meta) Key() string { return m.Namespace + "/" + m.Name }

// ReadFrom reports whether m has a resourceVersion of the stored object, and not of an earlier object with its name.
func (m Meta) ReadFrom(stored Meta) bool {
	return m.ResourceVersion != 0 && stored.ResourceVersion != 0 && (m.UID == "" || m.UID == stored.UID)
}

// API versions of definitions.
const (
	APIVersion  = "supd/v1"
	KubeAppsV1  = "apps/v1"
	KubeCoreV1  = "v1"
	DefaultNS   = "default"
	ClusterZone = "cluster.local"
)

// The address plans of a cluster.
const (
	PlanNone     = "none"     // members have the addresses of their nodes
	PlanPool     = "pool"     // members get addresses from an AddressPool, in addition to either of the other plans
	PlanLoopback = "loopback" // members get addresses in 127.0.0.0/8, so all nodes are on one host
)

// MaxEntry is the maximum size of an encoded log entry, which also limits a definition. PutSet contains the definition
// twice: as written, and merged with its Programs.
const MaxEntry = 1 << 20

// Object kinds, as written in "kind:".
const (
	KindStatefulSet = "StatefulSet"
	KindMember      = "Member"
	KindVolume      = "Volume"
	KindService     = "Service"
	KindProgram     = "Program"
	KindRevision    = "Revision"
	KindNode        = "Node"
	KindEvent       = "Event"
)

// Duration is a time.Duration written with a unit ("500ms", "1m30s", "14d"). A bare number is rejected, since 10 could
// mean minutes as well as seconds.
type Duration time.Duration

// D returns d as a time.Duration.
func (d Duration) D() time.Duration { return time.Duration(d) }

func (d Duration) String() string { return time.Duration(d).String() }

// MarshalJSON writes the duration as a string with units.
func (d Duration) MarshalJSON() ([]byte, error) { return json.Marshal(d.String()) }

// UnmarshalJSON accepts a string with a unit. Zero needs no unit.
func (d *Duration) UnmarshalJSON(b []byte) error {
	var s string
	if err := json.Unmarshal(b, &s); err != nil {
		if string(b) == "0" {
			*d = 0
			return nil
		}
		return fmt.Errorf("expected a duration with a unit, such as %q", "10s")
	}
	v, err := ParseDuration(s)
	if err != nil {
		return err
	}
	*d = v
	return nil
}

// daysOrWeeks matches the parts of a duration whose units time.ParseDuration lacks.
var daysOrWeeks = regexp.MustCompile(`[\d.]+[dw]`)

// ParseDuration parses "500ms", "10s", "1h30m", "14d", "2w" and "0". A day has 24 hours.
func ParseDuration(s string) (Duration, error) {
	v, err := time.ParseDuration(daysOrWeeks.ReplaceAllStringFunc(s, inHours))
	if err != nil {
		return 0, fmt.Errorf("%.60q is not a valid duration (expected a number with one of the units ms, s, m, h, d and w, such as %q)", s, "10s")
	}
	return Duration(v), nil
}

// inHours converts a match of daysOrWeeks. It returns a malformed one unchanged.
func inHours(part string) string {
	number, err := strconv.ParseFloat(part[:len(part)-1], 64)
	if err != nil {
		return part
	}

	hours := number * 24
	if strings.HasSuffix(part, "w") {
		hours *= 7
	}
	return strconv.FormatFloat(hours, 'f', -1, 64) + "h"
}
