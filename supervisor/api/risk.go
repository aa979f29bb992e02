package api

import (
	"encoding/json"
	"fmt"
	"net/http"
)

// Risk is a way in which a request would lose data or give a wrong result. supd refuses the request unless its parameter
// confirm has Name. A dry run and a plan list the risks instead.
//
// Risk has no String method, so that it cannot be added to the warnings of a change that has already been made.
type Risk struct {
	Reason RiskReason `json:"reason"`
	// Name is the object whose name confirms the risk.
	Name string `json:"name"`
	// Harm is a clause that says what would happen. SafeWay is a sentence that says how to avoid that.
	Harm    string `json:"harm"`
	SafeWay string `json:"safeWay"`
	// Confirmed means that the request has confirmed the risk.
	Confirmed bool `json:"confirmed,omitempty"`
}

// RiskReason identifies the rule that has found a Risk.
type RiskReason string

// The reasons of risks. The manual lists them in reference/risks.md.
const (
	RiskVolumeDropped        RiskReason = "VolumeDropped"
	RiskDataHidden           RiskReason = "DataHidden"
	RiskDataNotKept          RiskReason = "DataNotKept"
	RiskImageModeChanged     RiskReason = "ImageModeChanged"
	RiskLeaveSkipped         RiskReason = "LeaveSkipped"
	RiskPassphraseDestroyed  RiskReason = "PassphraseDestroyed"
	RiskPassphraseDiffers    RiskReason = "PassphraseDiffers"
	RiskPassphraseMisspelled RiskReason = "PassphraseMisspelled"
	RiskSecretOverridden     RiskReason = "SecretOverridden"
	RiskHandoverLoss         RiskReason = "HandoverLoss"
	RiskLibcDiffers          RiskReason = "LibcDiffers"
	RiskOldVolumeWritten     RiskReason = "OldVolumeWritten"
)

// Advice returns the harm, the safe way and the confirmation, in that order. For a confirmed risk, it returns only the harm.
func (r Risk) Advice() string {
	if r.Confirmed {
		return r.Harm
	}
	return fmt.Sprintf("%s. %s. To proceed anyway, add --confirm %s", r.Harm, r.SafeWay, r.Name)
}

// AddTo adds the risk to the header of a response.
func (r Risk) AddTo(h http.Header) error {
	text, err := json.Marshal(r)
	if err != nil {
		return fmt.Errorf("cannot encode a risk: %w", err)
	}
	h.Add(HeaderRisk, string(text))
	return nil
}

// RisksIn returns the risks in the header of a response.
func RisksIn(h http.Header) (risks []Risk, err error) {
	for _, text := range h.Values(HeaderRisk) {
		var risk Risk
		if err := json.Unmarshal([]byte(text), &risk); err != nil {
			return nil, fmt.Errorf("invalid header %s: %w", HeaderRisk, err)
		}
		risks = append(risks, risk)
	}
	return risks, nil
}
