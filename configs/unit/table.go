package unit

import (
	"regexp"
	"slices"
	"strings"
)

// row says what happens to some directives. The manual's table is generated from these rows.
type row struct{ keys, note string }

// aliases maps older and combined directives to those that they set.
var aliases = map[string][]string{
	"TimeoutSec":           {"TimeoutStartSec", "TimeoutStopSec"},
	"MemoryLimit":          {"MemoryMax"},
	"ReadOnlyDirectories":  {"ReadOnlyPaths"},
	"ReadWriteDirectories": {"ReadWritePaths"},
}

// managerDefaults maps the settings in systemd's configuration to the directives that they preset. The keeper passes on its DefaultLimit values.
var managerDefaults = map[string]string{
	"DefaultEnvironment":     "DefaultEnvironment", // an empty Environment does not reset it
	"DefaultTimeoutStartSec": "TimeoutStartSec",
	"DefaultTimeoutStopSec":  "TimeoutStopSec",
	"DefaultRestartSec":      "RestartSec",
	"DefaultTasksMax":        "TasksMax",
}

// refused are the directives without which the service cannot work.
var refused = []row{
	{"RootDirectory RootImage", "a member cannot run in this root directory. Install the program on the host and remove the directive, or use an image"},
	{"Sockets", "supd passes no sockets. Make the program open its own, and remove the directive"},
	{"StandardInput StandardInputText StandardInputData", "a member has no standard input. Make the program open its socket or file, and remove the directive"},
}

// advice explains some of the directives that are not translated.
var advice = []row{
	{"Restart SuccessExitStatus RestartForceExitStatus", "After an import, the unit decides on restarts. Otherwise, supd restarts the process after every exit, except for the statuses in restart.neverOn"},
	{"OnFailure OnSuccess PartOf BindsTo StartLimitBurst StartLimitInterval StartLimitIntervalSec", "After an import, systemd still applies it"},
	{"RemainAfterExit", "A member runs only as long as its process"},
	{"RuntimeDirectoryPreserve", "Only a conversion on a node translates it. Elsewhere, mount a hostPath, because a restart empties a scratch directory"},
	{"StandardOutput StandardError", "The output goes to supctl logs"},
	{"ExecStopPost", "No hook runs after a stop, so clean up in an init step"},
	{"ExecCondition", "Select the nodes with placement.nodeSelector"},
	{"LoadCredential LoadCredentialEncrypted SetCredential SetCredentialEncrypted", "Add a file with fromSecret"},
	{"IPAddressAllow IPAddressDeny PrivateNetwork", "Restrict the clients with network.allow"},
	{"ProtectProc PrivateIPC PrivatePIDs", "For a similar effect, set isolation to Private"},
}

// irrelevant are the directives that do not affect the process.
var irrelevant = strings.Fields(`Description Documentation After Before DefaultDependencies WantedBy RequiredBy Alias Also DefaultInstance
	SyslogIdentifier SyslogFacility SyslogLevel GuessMainPID CPUAccounting MemoryAccounting TasksAccounting IOAccounting`)

// builtIn are the assignments that describe what supd does anyway.
var builtIn = strings.Fields(`Restart=always Restart=on-failure Restart=on-abnormal Restart=on-abort OOMPolicy=continue
	NotifyAccess=all NotifyAccess=main StandardInput=null
	StandardOutput=journal StandardOutput=syslog StandardError=journal StandardError=syslog StandardError=inherit`)

var (
	onlyTargets  = regexp.MustCompile(`^(\S+\.target\s*)*$`)
	protection   = regexp.MustCompile(`^(Private|Protect|Restrict|Lock|MemoryDeny|RemoveIPC|SystemCall|Device|ProcSubset|(Inaccessible|NoExec|Exec)Paths)\w{0,30}$`)
	offByDefault = regexp.MustCompile(`^(Private|Protect|Restrict|Lock|MemoryDeny|RemainAfter|RemoveIPC|SendSIGHUP|RuntimeDirectoryPreserve)`)
)

func isIrrelevant(d directive) bool {
	isDependency := d.key == "Wants" || d.key == "Requires" || d.key == "Conflicts"
	isBlockOfImport := d.key == "ConditionPathExists" && d.value == "!/"
	return slices.Contains(irrelevant, d.key) || isBlockOfImport || (isDependency && onlyTargets.MatchString(d.value))
}

func changesNothing(d directive) bool {
	on, err := parseBool(d.value)
	isTurnedOff := err == nil && !on && offByDefault.MatchString(d.key)
	return isTurnedOff || slices.Contains(builtIn, d.key+"="+d.value)
}

// adviceFor returns a sentence to append to a warning, or "".
func adviceFor(key string) string {
	for _, row := range advice {
		if slices.Contains(strings.Fields(row.keys), key) {
			return ". " + row.note
		}
	}
	return ""
}
