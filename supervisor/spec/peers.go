package spec

import (
	"bytes"
	"encoding/json"
	"slices"
)

// MaxListed is the size of the largest set whose members get all peers' names in /etc/hosts, unless its template
// mentions PeersVariable. The cost of keeping those files current grows with the square of the size.
const (
	MaxListed     = 128
	PeersVariable = "SUP_PEERS"
)

// AnnotationOmitPeers set to "true" saves the members of a set above MaxListed the cost of PeersVariable.
const AnnotationOmitPeers = "supd/omit-peers"

// PeerNames returns the full names of the members with ordinals from start to start+replicas-1, or nil if Linux would
// not pass them to one of those members in PeersVariable.
func PeerNames(set Meta, service, zone string, start, replicas int) (names []string) {
	size := len(PeersVariable)
	for ordinal := start; ordinal < start+replicas; ordinal++ {
		name := MemberFQDN(MemberName(set.Name, ordinal), service, set.Namespace, zone)
		if ordinal > start { // the first member has the shortest name, and so the longest list of others
			size += len(",") + len(name)
		}
		if size >= MaxArgument {
			return nil
		}
		names = append(names, name)
	}
	return names
}

// Mentions reports whether one of the words occurs in the name or value of a field.
func (t Template) Mentions(words ...string) bool {
	text, err := json.Marshal(t)
	return err != nil || slices.ContainsFunc(words, func(word string) bool { return bytes.Contains(text, []byte(word)) })
}
