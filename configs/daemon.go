package configs

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-viper/mapstructure/v2"
	"github.com/spf13/viper"

	"supd/supervisor/spec"
)

// Daemon is the configuration of one supd. The struct tags are the keys in a file. An environment variable is SUPD_
// followed by the key in upper case, and a flag is the key with hyphens for underscores. configs/supd.yaml documents
// each key.
type Daemon struct {
	Name              string         `mapstructure:"name"`
	DataDir           string         `mapstructure:"data_dir"`
	StorageClasses    StorageClasses `mapstructure:"storage_classes"`
	HiddenPaths       []string       `mapstructure:"hidden_paths"`
	Socket            string         `mapstructure:"socket"`
	SocketGroup       string         `mapstructure:"socket_group"`
	SocketRead        bool           `mapstructure:"socket_read"`
	APIHosts          []string       `mapstructure:"api_hosts"`
	APIRate           int            `mapstructure:"api_rate"`
	APIStreams        int            `mapstructure:"api_streams"`
	APIConnections    int            `mapstructure:"api_connections"`
	API               string         `mapstructure:"api"`
	Raft              string         `mapstructure:"raft"`
	RaftLog           string         `mapstructure:"raft_log"`
	Gossip            string         `mapstructure:"gossip"`
	DNS               string         `mapstructure:"dns"`
	Advertise         string         `mapstructure:"advertise"` // see AdvertiseFor
	HostIP            string         `mapstructure:"host_ip"`   // see MemberIP
	BootstrapExpect   int            `mapstructure:"bootstrap_expect"`
	BootstrapSecret   Secret         `mapstructure:"bootstrap_secret"` // see Secret
	SecretFile        string         `mapstructure:"bootstrap_secret_file"`
	Join              []string       `mapstructure:"join"`
	Token             Secret         `mapstructure:"token"` // see JoinToken
	TokenFile         string         `mapstructure:"token_file"`
	AddressPlan       string         `mapstructure:"address_plan"`
	Zone              string         `mapstructure:"zone"`
	Labels            []string       `mapstructure:"labels"` // key=value; see LabelMap
	Lease             spec.Duration  `mapstructure:"lease"`
	Heartbeat         spec.Duration  `mapstructure:"heartbeat"`
	VoterSpread       string         `mapstructure:"voter_spread"`
	VoterReplaceAfter spec.Duration  `mapstructure:"voter_replace_after"`
	KeeperManaged     string         `mapstructure:"keeper_managed"`
	KeeperBinary      string         `mapstructure:"keeper_binary"`
	TrashKeep         spec.Duration  `mapstructure:"trash_keep"`
	EnforceSizes      bool           `mapstructure:"enforce_sizes"`
	OptionalLimits    bool           `mapstructure:"optional_limits"`
	Registries        Registries     `mapstructure:"registries"`
	SnapshotEvery     spec.Duration  `mapstructure:"snapshot_every"`
	SnapshotDir       string         `mapstructure:"snapshot_dir"` // see SnapshotsDir
	SnapshotKeep      int            `mapstructure:"snapshot_keep"`
	LogMax            string         `mapstructure:"log_max"` // a spec.Quantity
	LogLevel          string         `mapstructure:"log_level"`
	LogFormat         string         `mapstructure:"log_format"`
}

// Values of keeper_managed.
const (
	KeeperBySupd    = "supd"
	KeeperBySystemd = "systemd"
)

// Values of raft_log.
const (
	RaftLogBolt = "bolt"
	RaftLogWAL  = "wal"
)

// DefaultDaemonFile is read when no file is specified. It need not exist.
const DefaultDaemonFile = "/etc/supd/supd.yaml"

// DefaultSocketGroup may be missing on a host. Any other configured group must exist.
const DefaultSocketGroup = "supd"

// DefaultDaemon is the configuration before any file, variable or flag.
func DefaultDaemon() Daemon {
	return Daemon{
		Name: hostName(), DataDir: "/var/lib/supd", HiddenPaths: []string{},
		Socket: "/run/supd/supd.sock", SocketGroup: DefaultSocketGroup,
		APIHosts: []string{}, APIRate: 500, APIStreams: 100, APIConnections: 1000,
		API: "127.0.0.1:7950", Raft: "127.0.0.1:7951", Gossip: "127.0.0.1:7952", DNS: "127.0.0.1:7953",
		RaftLog: RaftLogBolt, AddressPlan: spec.PlanNone, Zone: spec.ClusterZone,
		Lease: spec.Duration(10 * time.Second), Heartbeat: spec.Duration(500 * time.Millisecond),
		VoterSpread: "rack", VoterReplaceAfter: spec.Duration(time.Minute),
		KeeperManaged: KeeperBySupd, TrashKeep: spec.Duration(24 * time.Hour),
		SnapshotEvery: spec.Duration(24 * time.Hour), SnapshotKeep: 7,
		LogMax:   "32Mi",
		LogLevel: "info", LogFormat: "text",
	}
}

// hostName returns the first label of the host name, in lower case.
func hostName() string {
	h, err := os.Hostname()
	if err != nil {
		return ""
	}
	first, _, _ := strings.Cut(strings.ToLower(h), ".")
	return first
}

// DaemonKeys lists the keys in the order of Daemon's fields.
func DaemonKeys() []string {
	t := reflect.TypeFor[Daemon]()
	var out []string
	for i := range t.NumField() {
		out = append(out, t.Field(i).Tag.Get("mapstructure"))
	}
	return out
}

// DaemonSources lists the sources of a configuration. The order of precedence is flags, the environment, the drop-in
// files, the file, the values stored in the data directory, and the defaults.
type DaemonSources struct {
	// File is the configuration file. If it is "", DefaultDaemonFile is read if it exists. Its drop-in files
	// are in the directory of the same name with the extension .d.
	File string
	// Pending holds the content of drop-in files that are about to be written, by path.
	Pending map[string][]byte
	// Env has the format of os.Environ. Only the SUPD_ variables of known keys are used.
	Env []string
	// Flags holds the values of the flags that were specified, by key.
	Flags map[string]string
	// StoredName returns the name of the node that owns a data directory, or "". It may be nil.
	StoredName func(dataDir string) string
}

// LoadDaemon loads and validates the configuration. It reports all validation errors together.
func LoadDaemon(s DaemonSources) (Daemon, error) {
	v := viper.New()
	files, err := s.files()
	if err != nil {
		return Daemon{}, err
	}
	merged := map[string]any{}
	for _, f := range files {
		maps.Copy(merged, f.keys)
	}
	if err := v.MergeConfigMap(merged); err != nil {
		return Daemon{}, fmt.Errorf("cannot read the configuration: %w", err)
	}

	// The environment overrides the files, and flags override both.
	for k, val := range envValues(s.Env) {
		v.Set(k, val)
	}
	for k, val := range s.Flags { // in viper, the last value that is set wins
		v.Set(k, val)
	}

	d := DefaultDaemon()
	err = v.UnmarshalExact(&d, func(c *mapstructure.DecoderConfig) {
		c.WeaklyTypedInput = false
		c.DecodeHook = mapstructure.ComposeDecodeHookFunc(durationHook, listHook, intHook, boolHook, registriesHook, classesHook)
	})
	if err != nil {
		return Daemon{}, fmt.Errorf("invalid configuration: %w", err)
	}
	for _, mode := range []*string{&d.RaftLog, &d.AddressPlan, &d.KeeperManaged, &d.LogLevel, &d.LogFormat} {
		*mode = strings.ToLower(*mode)
	}
	if err := s.refuseMoreDocuments(files, d.DataDir); err != nil {
		return Daemon{}, err
	}

	// Settings that are not configured fall back to the values stored in the data directory.
	if !v.IsSet("name") && s.StoredName != nil {
		d.Name = cmp.Or(s.StoredName(d.DataDir), d.Name)
	}
	if err := d.useStoredAddresses(v.IsSet); err != nil {
		return Daemon{}, err
	}
	return d, d.Check()
}

// envValues picks the variables of known keys.
func envValues(env []string) map[string]string {
	out := map[string]string{}
	for _, k := range DaemonKeys() {
		name := "SUPD_" + strings.ToUpper(k) + "="
		for _, e := range env {
			if val, ok := strings.CutPrefix(e, name); ok {
				out[k] = val
			}
		}
	}
	return out
}

// unknownKeys rejects unknown keys, and suggests similar valid ones.
func unknownKeys(raw map[string]any, from string) error {
	known := DaemonKeys()
	var errs []error
	for _, k := range slices.Sorted(maps.Keys(raw)) {
		switch best := spec.Nearest(k, known); {
		case slices.Contains(known, k):
		case best != "":
			errs = append(errs, fmt.Errorf("%s: unknown key %q. Did you mean %q?", from, k, best))
		default:
			errs = append(errs, fmt.Errorf("%s: unknown key %q. Valid keys are %s", from, k, strings.Join(known, ", ")))
		}
	}
	return errors.Join(errs...)
}

// durationHook requires a unit in durations, because a bare 10 is ambiguous.
func durationHook(from, to reflect.Type, data any) (any, error) {
	if to != reflect.TypeFor[spec.Duration]() || from == to {
		return data, nil
	}
	s, ok := data.(string)
	if !ok {
		return nil, fmt.Errorf("expected a duration with a unit, such as %q, but got %v", "10s", data)
	}
	return spec.ParseDuration(s)
}

// listHook splits the text of a variable or flag at commas.
func listHook(from, to reflect.Type, data any) (any, error) {
	s, ok := data.(string)
	if !ok || to.Kind() != reflect.Slice {
		return data, nil
	}
	out := []string{}
	for part := range strings.SplitSeq(s, ",") {
		if part = strings.TrimSpace(part); part != "" {
			out = append(out, part)
		}
	}
	return out, nil
}

// intHook parses an integer from a variable or flag.
func intHook(from, to reflect.Type, data any) (any, error) {
	s, ok := data.(string)
	if !ok || to.Kind() != reflect.Int {
		return data, nil
	}
	var n int
	if _, err := fmt.Sscanf(s+"\n", "%d\n", &n); err != nil {
		return nil, fmt.Errorf("expected a number, but got %q", s)
	}
	return n, nil
}

// boolHook parses a boolean from a variable or flag.
func boolHook(from, to reflect.Type, data any) (any, error) {
	s, ok := data.(string)
	if !ok || to.Kind() != reflect.Bool {
		return data, nil
	}
	switch strings.ToLower(s) { // the booleans of YAML 1.1
	case "yes", "on":
		return true, nil
	case "no", "off":
		return false, nil
	}
	b, err := strconv.ParseBool(s)
	if err != nil {
		return nil, fmt.Errorf("expected true or false, but got %q", s)
	}
	return b, nil
}

// LabelMap returns the labels by key.
func (d Daemon) LabelMap() map[string]string {
	out := map[string]string{}
	for _, l := range d.Labels {
		k, v, _ := strings.Cut(l, "=")
		out[k] = v
	}
	return out
}

// MinLogMax is the minimum value of log_max, in bytes.
const MinLogMax = 64 << 10

// LogMaxBytes is log_max in bytes.
func (d Daemon) LogMaxBytes() (int64, error) { return spec.Quantity(d.LogMax).Bytes() }

// SnapshotsDir is where scheduled snapshots go.
func (d Daemon) SnapshotsDir() string {
	return cmp.Or(d.SnapshotDir, filepath.Join(d.DataDir, "snapshots"))
}

// KeeperSocket is where this daemon's keeper listens.
func (d Daemon) KeeperSocket() string { return filepath.Join(d.DataDir, "keeper", "keeper.sock") }

// Check validates the configuration and returns all errors together.
func (d Daemon) Check() error {
	var errs []error
	bad := func(key, format string, args ...any) {
		errs = append(errs, fmt.Errorf("%s: %s", key, fmt.Sprintf(format, args...)))
	}

	if err := spec.CheckLabel(d.Name); err != nil {
		bad("name", "%v", err)
	}
	absolute := func(key, path string) {
		if !filepath.IsAbs(path) {
			bad(key, "must be an absolute path, not %q", path)
		}
	}
	absolute("data_dir", d.DataDir)
	absolute("socket", d.Socket)

	if d.Advertise != "" {
		if ip := net.ParseIP(d.Advertise); ip == nil || ip.IsUnspecified() {
			bad("advertise", "must be the IP address that other nodes use to reach this node, not %q", d.Advertise)
		}
	}
	for _, l := range [][2]string{{"api", d.API}, {"raft", d.Raft}, {"gossip", d.Gossip}, {"dns", d.DNS}} {
		key, a := l[0], l[1]
		if err := ipAddr(a); err != nil {
			bad(key, "%v", err)
		} else if _, err := d.AdvertiseFor(a); err != nil && key != "dns" {
			bad(key, "%v", err)
		}
	}
	if ip := net.ParseIP(d.HostIP); d.HostIP != "" && (ip == nil || ip.To4() == nil || ip.IsUnspecified()) {
		bad("host_ip", "must be an IPv4 address of this host, not %q", d.HostIP)
	}

	if d.BootstrapExpect < 0 || d.BootstrapExpect > 100 {
		bad("bootstrap_expect", "must be between 0 and 100, not %d", d.BootstrapExpect)
	}
	if d.BootstrapSecret != "" && d.SecretFile != "" {
		bad("bootstrap_secret", "cannot be combined with bootstrap_secret_file. Set only one of them (the file is safer)")
	}
	if d.SecretFile != "" {
		absolute("bootstrap_secret_file", d.SecretFile)
	}
	if d.Token != "" && d.TokenFile != "" {
		bad("token", "cannot be combined with token_file. Set only one of them (the file is safer)")
	}
	if d.TokenFile != "" {
		absolute("token_file", d.TokenFile)
	}

	for _, j := range d.Join {
		if !isHostOrHostPort(j) {
			bad("join", "expected host or host:port, but got %q", j)
		}
	}
	for _, l := range d.Labels {
		if k, _, ok := strings.Cut(l, "="); !ok || k == "" {
			bad("labels", "expected key=value, but got %q", l)
		}
	}

	oneOf := func(key, value string, allowed ...string) {
		if !slices.Contains(allowed, value) {
			bad(key, "must be one of %s, not %q", strings.Join(allowed, ", "), value)
		}
	}
	oneOf("raft_log", d.RaftLog, RaftLogBolt, RaftLogWAL)
	oneOf("address_plan", d.AddressPlan, spec.PlanNone, spec.PlanLoopback)
	oneOf("keeper_managed", d.KeeperManaged, KeeperBySupd, KeeperBySystemd)
	oneOf("log_level", d.LogLevel, "debug", "info", "warn", "error")
	oneOf("log_format", d.LogFormat, "text", "json")
	for label := range strings.SplitSeq(d.Zone, ".") {
		if err := spec.CheckLabel(label); err != nil {
			bad("zone", "%q is not a valid DNS domain: %v", d.Zone, err)
			break
		}
	}

	atLeast := func(key string, n, least int) {
		if n < least {
			bad(key, "must be at least %d, not %d", least, n)
		}
	}
	atLeast("api_rate", d.APIRate, 1)
	atLeast("api_streams", d.APIStreams, 1)
	atLeast("api_connections", d.APIConnections, 16)
	if d.Heartbeat <= 0 {
		bad("heartbeat", "must be greater than 0, not %s", d.Heartbeat)
	} else if least := 3*d.Heartbeat + spec.Duration(2*time.Second); d.Lease < least {
		bad("lease", "%s is too short. With a heartbeat of %s, the lease must be at least %s (3 heartbeats plus 2s)", d.Lease, d.Heartbeat, least)
	}

	if n, err := d.LogMaxBytes(); err != nil {
		bad("log_max", "%v", err)
	} else if n < MinLogMax {
		bad("log_max", "must be at least 64Ki, not %q", d.LogMax)
	}
	if d.VoterReplaceAfter <= 0 {
		bad("voter_replace_after", "must be greater than 0, not %s", d.VoterReplaceAfter)
	}
	if d.SnapshotEvery != 0 && d.SnapshotEvery < spec.Duration(time.Minute) {
		bad("snapshot_every", "must be at least 1m (or 0s to disable snapshots), not %s", d.SnapshotEvery)
	}
	if d.SnapshotDir != "" {
		absolute("snapshot_dir", d.SnapshotDir)
	}
	for _, p := range d.HiddenPaths {
		if _, err := filepath.Match(p, ""); err != nil || !filepath.IsAbs(p) || filepath.Clean(p) == "/" {
			bad("hidden_paths", "each entry must be an absolute path or pattern other than /, but got %q", p)
		}
	}
	for _, problem := range d.StorageClasses.problems(d.DataDir) {
		bad("storage_classes", "%s", problem)
	}
	for _, problem := range d.Registries.problems() {
		bad("registries", "%s", problem)
	}
	atLeast("snapshot_keep", d.SnapshotKeep, 1)
	if d.TrashKeep < 0 {
		bad("trash_keep", "must not be negative")
	}

	if len(errs) > 0 {
		return fmt.Errorf("invalid configuration: %w", errors.Join(errs...))
	}
	return nil
}

// isHostOrHostPort reports whether addr has the form host or host:port. An IPv6 address is a host despite its colons.
func isHostOrHostPort(addr string) bool {
	host, port, err := net.SplitHostPort(addr)
	if err == nil {
		return host != "" && port != ""
	}
	return addr != "" && strings.Count(addr, ":") != 1
}

// ipAddr checks that addr is an IP address with a port.
func ipAddr(addr string) error {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return fmt.Errorf("expected host:port, but got %q", addr)
	}
	if net.ParseIP(host) == nil {
		return fmt.Errorf("the host in %s must be an IP address", addr)
	}
	return nil
}

// AdvertiseFor returns the IP address by which other nodes reach a listener on addr: advertise if that is set, else
// addr's own, or host_ip if addr is a wildcard.
func (d Daemon) AdvertiseFor(addr string) (string, error) {
	if d.Advertise != "" {
		return d.Advertise, nil
	}
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return "", fmt.Errorf("expected host:port, but got %q", addr)
	}
	if ip := net.ParseIP(host); ip != nil && !ip.IsUnspecified() {
		return host, nil
	}
	if ip := net.ParseIP(d.HostIP); ip != nil && !ip.IsLoopback() && !ip.IsUnspecified() {
		return d.HostIP, nil
	}
	return "", fmt.Errorf("%s is a wildcard address. Set the advertise key to the address that other nodes use to reach this host", addr)
}
