// Package sample has a test for each result that the report must handle.
package sample

import (
	"os"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"supd/supervisor/test/waittest"
)

func TestPasses(t *testing.T)        { t.Log("log of a passing test") }
func TestFails(t *testing.T)         { t.Error("got 1, want 2") }
func TestLongPasses(*testing.T)      {}
func TestLongIsLeftOut(t *testing.T) { waittest.Long(t) }
func TestLabels(t *testing.T)        { waittest.Long(t) }
func TestScript(t *testing.T)        { testscript.Run(t, testscript.Params{Dir: "."}) }

func TestSkips(t *testing.T) {
	t.Log("an earlier message")
	t.Skip("needs a tape drive")
}

func TestCrashes(t *testing.T) {
	t.Log("last message before the crash")
	os.Exit(3)
}
