package system

import (
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
	"time"
)

// seedFrom returns the seed in an environment variable. Without one, a run of the default length uses the fixed seed, so that CI
// always sees the same schedule. A run whose lengthVariable is set explores a random schedule.
func seedFrom(t *testing.T, variable, lengthVariable string, fixed uint64) uint64 {
	t.Helper()
	if text := os.Getenv(variable); text != "" {
		seed, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			t.Fatalf("%s: %v", variable, err)
		}
		return seed
	}

	if os.Getenv(lengthVariable) != "" {
		return rand.Uint64()
	}
	return fixed
}

// durationFrom returns the duration in an environment variable, or fallback if the variable is not set.
func durationFrom(t *testing.T, variable string, fallback time.Duration) time.Duration {
	t.Helper()
	text := os.Getenv(variable)
	if text == "" {
		return fallback
	}

	duration, err := time.ParseDuration(text)
	if err != nil {
		t.Fatalf("%s: %v", variable, err)
	}
	return duration
}
