package e2e

import (
	"cmp"
	"os"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"supd/supervisor/test/waittest"
)

// TestSoakLeveling shows that databases under steady updates stop growing. SUPD_LEVELING_SETS selects some of the script's sets, and
// SUPD_KEPT_BIN names a directory with the programs of a release. 0.6.0 fails with MariaDB 11.4 and later.
func TestSoakLeveling(t *testing.T) {
	waittest.Long(t)
	params := scripts("testdata/leveling", workRoot(t), keptOrBuilt(t), "", "")
	setup := params.Setup
	params.Setup = func(env *testscript.Env) error {
		env.Setenv("SETS", cmp.Or(os.Getenv("SUPD_LEVELING_SETS"), "postgres mariadb redis"))
		return setup(env)
	}
	testscript.Run(t, params)
}
