package main

import (
	"time"

	"supd/supervisor/spec"
)

// durationFlag is a flag that accepts the same units as a duration in a definition.
type durationFlag time.Duration

// durationValue sets a flag's variable to its default, and returns the flag.
func durationValue(variable *time.Duration, value time.Duration) *durationFlag {
	*variable = value
	return (*durationFlag)(variable)
}

func (d *durationFlag) Type() string { return "duration" }

func (d *durationFlag) String() string {
	if *d == 0 {
		return "0" // the help then omits the default
	}
	return time.Duration(*d).String()
}

func (d *durationFlag) Set(text string) error {
	parsed, err := spec.ParseDuration(text)
	*d = durationFlag(parsed)
	return err
}
