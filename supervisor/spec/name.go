package spec

import (
	"fmt"
	"strconv"
	"strings"
)

// MaxLabel is the maximum length of a DNS label (RFC 1035, 2.3.4). Member and claim names must not exceed it.
const MaxLabel = 63

// MemberName returns a name such as "web-0".
func MemberName(set string, ordinal int) string { return set + "-" + strconv.Itoa(ordinal) }

// InitProcess returns the name of an init step's log.
func InitProcess(step string) string { return "init-" + step }

// SplitMember splits "web-0" into "web" and 0.
func SplitMember(name string) (set string, ordinal int, ok bool) {
	set, digits, _ := strings.CutLast(name, "-")
	n, err := strconv.Atoi(digits)
	if set == "" || err != nil || n < 0 || strconv.Itoa(n) != digits {
		return "", 0, false
	}
	return set, n, true
}

// VolumeName returns a name such as "data-web-0".
func VolumeName(template, set string, ordinal int) string {
	return template + "-" + MemberName(set, ordinal)
}

// FromImport takes the place of the cluster ID in a directory that supd import has taken over, until it is adopted.
const FromImport = "imported"

// RevisionName returns a name such as "web-5d8f7c9b4a".
func RevisionName(set, hash string) string { return set + "-" + hash }

// ServiceFQDN returns a name such as "web.default.svc.cluster.local".
func ServiceFQDN(service, namespace, zone string) string {
	return service + "." + namespace + ".svc." + zone
}

// MemberFQDN returns a name such as "web-0.web.default.svc.cluster.local".
func MemberFQDN(member, service, namespace, zone string) string {
	return member + "." + ServiceFQDN(service, namespace, zone)
}

// CheckLabel returns an error if s is not a valid DNS label (RFC 1123).
func CheckLabel(s string) error {
	if s == "" {
		return fmt.Errorf("a name is required")
	}
	if len(s) > MaxLabel {
		return fmt.Errorf("%q is too long (%d characters, maximum %d)", s, len(s), MaxLabel)
	}
	for i, c := range []byte(s) {
		alnum := (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9')
		if alnum || (c == '-' && i > 0 && i < len(s)-1) {
			continue
		}
		return fmt.Errorf("%q is not a valid DNS label (use lowercase letters, digits and hyphens, and start and end with a letter or digit)", s)
	}
	return nil
}

// NodeName returns the name in a node ID, which has the form NAME.8HEX.
func NodeName(id string) string {
	name, _, _ := strings.Cut(id, ".")
	return name
}
