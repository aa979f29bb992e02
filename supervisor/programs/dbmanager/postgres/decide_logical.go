package postgres

import "time"

const (
	// barrierSlot is a physical slot that keeps no WAL and never advances. Consumers wait for it while no replica streams. An empty
	// list would release them, and so would a member's slot, which pg_basebackup advances.
	barrierSlot = slotPrefix + "none"
	// slotlessPatience is how long consumers wait for a streaming replica to get a slot. A replica tries once in each slotsInterval.
	slotlessPatience = 30 * time.Second

	syncSettings = "sync_replication_slots = on\nhot_standby_feedback = on"

	noticeSlots   = "slots"
	noticePending = "slots-pending"
)

// consumerFacts decide how a primary holds back the consumers of its logical slots.
type consumerFacts struct {
	// waits means that commits wait for a replica. Otherwise no failover is possible.
	waits    bool
	hasPeers bool
	// streamingSlots lists the slots of the replicas that are streaming. hasSlotless means that such a replica has none.
	streamingSlots string
	hasSlotless    bool
	// lacksFeedback means that a streaming replica sends no feedback, and thus copies no slots.
	lacksFeedback bool
	// overridden means that the user has set synchronized_standby_slots.
	overridden       bool
	hasFailoverSlots bool
	// otherNotice is about the slots that replicas cannot copy.
	otherNotice string
}

func parseConsumers(r Row) consumerFacts {
	return consumerFacts{
		streamingSlots:   r["streaming_slots"],
		hasSlotless:      r.is("has_slotless"),
		lacksFeedback:    r.is("lacks_feedback"),
		overridden:       r.is("overridden"),
		hasFailoverSlots: r.is("has_failover_slots"),
		otherNotice:      r["other_notice"],
	}
}

// awaitedSlots returns the value of synchronized_standby_slots. PostgreSQL waits for every listed slot, so a dead replica must leave
// the list. One replica suffices, because the one with the most WAL wins an election.
func awaitedSlots(seen consumerFacts, slotlessForTooLong bool) string {
	switch {
	case !seen.waits:
		return ""
	case seen.streamingSlots != "":
		return seen.streamingSlots
	case slotlessForTooLong:
		return "" // commits succeed, so consumers must not wait forever
	}
	return barrierSlot
}

func awaitedSetting(slots string) string { return "synchronized_standby_slots = '" + slots + "'" }

// consumerNotice returns the primary's most important notice about slots.
func consumerNotice(seen consumerFacts, awaited string) string {
	switch {
	case !seen.hasFailoverSlots || !seen.hasPeers:
		return seen.otherNotice
	case seen.overridden:
		return "slots-own-standbys"
	case awaited == "":
		return "slots-unprotected"
	case seen.lacksFeedback:
		return "slots-unsynchronized"
	}
	return seen.otherNotice
}

// copyFacts compare a replica's copies with the primary's failover slots.
type copyFacts struct {
	primaryHasSlots bool
	// hasOwnSlot is false with a primary that has older scripts. The other fields are unknown then.
	hasOwnSlot             bool
	hasCopies, lacksCopies bool
	// disabled means that the user has turned the synchronization off.
	disabled bool
}

// needsSync is true only while there are failover slots, because the feedback that it requires holds back VACUUM on the primary.
func (f copyFacts) needsSync() bool { return f.primaryHasSlots || f.hasCopies }

func copiesNotice(seen copyFacts) string {
	switch {
	case !seen.primaryHasSlots:
		return ""
	case !seen.hasOwnSlot: // the worker needs that slot, and a planned stop must not wait for it
		return "slots-no-member-slot"
	case seen.disabled:
		return "slots-disabled"
	case seen.lacksCopies:
		return noticePending
	}
	return ""
}
