package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"supd/supervisor/sys/build"
)

// tier is a command that proves a change within a budget. Exceeding the budget is reported, and never fails a run.
type tier struct {
	command     string
	budget      time.Duration
	lint, quick bool
	// unprivileged runs the quick tests and their extras as an ordinary user. Root then repeats the packages in which that user had to skip a test.
	unprivileged bool
	// allRounds gives the quick tests their full number of rounds. See waittest.Rounds.
	allRounds bool
	// lanes run at the same time, after the quick tests.
	lanes []lane
}

// lane is a list of stages that run one after another.
type lane []stage

// stage is a group of slow tests.
type stage struct {
	// jobs is the number of test processes that run at the same time. Two cores carry two busy clusters.
	jobs int
	// mostJobs is how many may run while the cores have time to spare, because the running tests wait for timers.
	mostJobs int
	patterns []string
	except   string
	env      []string
	// wrapper is a script that runs each test binary, or "".
	wrapper string
}

// describe names a test or job of the stage, in the output and in the file of a run's progress.
func (s stage) describe(work fmt.Stringer) string {
	return strings.Join(slices.Concat([]string{work.String()}, s.env, strings.Fields(s.wrapper)), " ")
}

var tiers = map[string]tier{
	"quick": {command: "make test", budget: 5 * time.Minute, quick: true},
	"ci":    {command: ".ci/run", budget: 30 * time.Minute, lint: true, quick: true, unprivileged: true, lanes: []lane{{essential}}},
	"full": {
		command: "make test-full", budget: 2 * time.Hour, lint: true, quick: true, allRounds: true,
		lanes: []lane{{labs}, {long}},
	},
	"promises": {command: "make test-promises", budget: time.Hour, lanes: []lane{{promises}}},
	"versions": {command: "make test-versions", budget: time.Hour, lanes: []lane{{debian12}, {distributionUpgrade, condaForge, debianTesting}}},
}

// essential has a test for each feature on which a database's data depends. The longest come first.
var essential = stage{jobs: 2, patterns: []string{
	"TestLongReplicationCommands",
	"TestLabFailoverWalk",
	"TestLabServices/frozen_holder",
	"TestLongArchives/archive/postgres_failover",
	"TestLongArchives/archive/postgres_damage",
	"TestLongArchives/archive/empty_start",
	"TestLongArchives/archive/restore_command",
	"TestLongArchives/archive/restore_unfinished",
	"TestLongReleasedArchives",
	"TestLongScripts",
	"TestLongDatabaseScripts/database/(redis_slow_save|later_series)",
	"TestLongSearch.*",
	"TestLongImages/images/^data$",
	"TestLongRollingUpgrade/" + lastRelease,
	"TestLongReleasedData",
	"TestLongVolumeCopies",
	"TestLongNoSecretLeaks",
	"TestLongTour",
	"TestLongSuite.*",
}}

var lastRelease = build.LastRelease().Commit

// labs has the tests that boot hosts. The longest come first.
// The virtual machine needs a core for itself, so make test-platforms runs it.
var labs = stage{jobs: 1, mostJobs: 3, except: "TestLabVM", patterns: []string{
	"TestLabServices", "TestLabManual", "TestLabUnits.*", "TestLab[A-Z].*",
}}

// long has the slow tests that run on this host. The longest come first.
var long = stage{jobs: 1, mostJobs: 3, patterns: []string{
	"TestLongDatabaseScripts", "TestLongArchives", "TestLongReplicationCommands", "TestLong[A-Z].*",
}}

// promises has the soak tests that guard a statement in the README. The longest come first.
var promises = stage{jobs: 2, patterns: []string{
	"TestSoakArchiveWalk",     // PostgreSQL can be restored to any point in time
	"TestSoakLeveling",        // databases under steady updates stop growing
	"TestSoakAllHostsLost",    // tested backups on S3
	"TestSoakProductionGuide", // from three empty hosts to PostgreSQL with failover

	// A missing, hung or full disk affects only its own members.
	"TestSoakDataDisks", "TestSoakDiskFaultsInCopies", "TestSoak.*BesideAHungDisk",
}}

// debian12 repeats the walks with the older databases and pgBackRest. The lab's databases otherwise run on Debian 13.
var debian12 = stage{jobs: 1, patterns: []string{"TestSoakArchiveWalk", "TestLabFailoverWalk", "TestLabMoves"}, env: []string{"LAB_RELEASE=bookworm"}}

// distributionUpgrade takes a cluster from Debian 12 to Debian 13.
var distributionUpgrade = stage{jobs: 1, patterns: []string{"TestSoakDistributionUpgrade"}}

// The other tiers run the scenarios with the host's Debian 12, which has the oldest databases that support failover. These two
// stages repeat them with the newest.
var (
	condaForge    = stage{jobs: 1, patterns: []string{"TestSoakNewestDatabases", "TestSoakCopyToANewerMariaDB", "TestSoakArchives/archive_soak/valkey_fields"}}
	debianTesting = stage{jobs: 1, wrapper: "supervisor/test/scripts/with-debian-testing.sh", patterns: []string{
		"TestLongReplicationCommands/mariadb",
		"TestLongArchives/archive/postgres_failover|mariadb_directory|redis_s3",
	}}
)
