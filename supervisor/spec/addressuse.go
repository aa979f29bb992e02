package spec

import (
	"fmt"
	"slices"
	"strings"

	"supd/supervisor/sys/xslices"
)

// AddressUse reports how full the address pool or the loopback plan is.
type AddressUse struct {
	Range string `json:"range"`
	// Size is how many addresses members can have, and Held how many of them belong to an ordinal.
	Size int `json:"size"`
	Held int `json:"held"`
	// Holders are sorted by their number of idle addresses, highest first.
	Holders []AddressHolder `json:"holders,omitempty"`
}

// AddressHolder is a set that holds addresses. A deleted set keeps the addresses of ordinals that still have a volume.
type AddressHolder struct {
	Namespace string `json:"namespace"`
	Set       string `json:"set"`
	// Service takes the place of Set for the address of a service.
	Service string `json:"service,omitempty"`
	Held    int    `json:"held"`
	// Idle counts the addresses of ordinals that have no member.
	Idle int `json:"idle"`
	// Next is the command that frees idle addresses, or "" if the set is in use.
	Next string `json:"next,omitempty"`
}

// String returns the holder and its counts: "shop/web holds 3 (2 idle)".
func (h AddressHolder) String() string {
	if h.Service != "" {
		return fmt.Sprintf("service %s/%s holds %d", h.Namespace, h.Service, h.Held)
	}
	text := fmt.Sprintf("%s/%s holds %d", h.Namespace, h.Set, h.Held)
	if h.Idle > 0 {
		text += fmt.Sprintf(" (%d idle)", h.Idle)
	}
	return text
}

// Advice returns the sentences that recommend Next, which must not be "". They have no final period.
func (h AddressHolder) Advice() string {
	return "If " + h.Set + " has retained volumes, they are the only copy of its data. If the set and its data are no longer needed, run: " + h.Next
}

// In returns u with the holders of one namespace only.
func (u AddressUse) In(ns string) AddressUse {
	u.Holders = slices.DeleteFunc(slices.Clone(u.Holders), func(h AddressHolder) bool { return h.Namespace != ns })
	return u
}

// namedHolders is the maximum number of holders that a message lists.
const namedHolders = 5

// Advice lists the holders and explains how to free their addresses. Append it to a sentence that has no final period.
func (u AddressUse) Advice() string {
	if len(u.Holders) == 0 {
		return ""
	}
	names := xslices.Map(u.Holders[:min(namedHolders, len(u.Holders))], AddressHolder.String)
	if more := len(u.Holders) - len(names); more > 0 {
		names = append(names, fmt.Sprintf("and %d more", more))
	}
	text := ". Addresses by set: " + strings.Join(names, ", ") + ". A member's address is freed when its set and its volumes are deleted"
	if i := slices.IndexFunc(u.Holders, func(h AddressHolder) bool { return h.Next != "" }); i >= 0 {
		text += ". " + u.Holders[i].Advice()
	}
	return text
}
