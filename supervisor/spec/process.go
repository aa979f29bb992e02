package spec

// Mount makes all or part of a volume, scratch directory or host path visible to one process.
type Mount struct {
	// The name of one of the set's volumes or scratch directories. With hostPath, use any other name.
	Volume string `json:"volume"`
	// The path at which the program sees the mount.
	MountPath string `json:"mountPath"`
	// A relative path inside the directory, to mount instead of the whole directory. It is created if it does not exist.
	SubPath string `json:"subPath,omitempty"`
	// A template that produces the subPath, such as ${member.name}. It cannot be combined with subPath.
	SubPathExpr string `json:"subPathExpr,omitempty"`
	// If true, the mount is read-only. Default: false.
	ReadOnly bool `json:"readOnly,omitempty"`
	// A file or directory on the node to mount instead of a volume. All members on the node share it, and it stays on
	// the node when a member moves.
	HostPath string `json:"hostPath,omitempty"`
	// The type of file that must exist at hostPath: Directory, File, Socket, CharDevice or BlockDevice. DirectoryOrCreate
	// and FileOrCreate create a missing path, owned by the program's user. By default any type is accepted, and a
	// directory is created if the path does not exist.
	HostPathType string `json:"hostPathType,omitempty"`
}

// EnvVar is one environment variable. Value is a template. FromFile is a file on the node, which is read at every exec
// and never logged.
type EnvVar struct {
	// The name of the variable. Names that start with SUP_ are reserved for supd.
	Name string `json:"name"`
	// The value of the variable. It can refer to earlier variables as ${env.NAME}.
	Value string `json:"value,omitempty"`
	// A key of one of the namespace's secrets, as NAME/KEY. The member keeps the value that it was started with. The value
	// is otherwise treated as with fromFile.
	FromSecret string `json:"fromSecret,omitempty"`
	// A file on the node that contains a secret value. The file is read every time the program starts. A trailing line
	// ending and a byte-order mark are removed. The value is not available to templates and is never logged.
	FromFile string `json:"fromFile,omitempty"`
	// A directory on the node, used instead of name and fromFile. Each file in it becomes a variable named after the
	// file. These variables override earlier ones.
	FromDir string `json:"fromDir,omitempty"`
	// A file on the node with NAME=VALUE lines, as for systemd's EnvironmentFile. It is used instead of name, and is read
	// when the member starts. Its variables override earlier ones, and are otherwise treated as with fromFile.
	FromEnvFile string `json:"fromEnvFile,omitempty"`
	// A prefix to add to the names of the variables loaded by fromDir.
	Prefix string `json:"prefix,omitempty"`
	// If true, the member starts without the variable when its secret, file or directory is missing. Default: false.
	Optional bool `json:"optional,omitempty"`
	// If true, $(NAME) in command and args is replaced by the secret value when the program starts. Process listings then
	// show the value. $$(NAME) produces the literal text $(NAME). Default: false.
	InArgs bool `json:"inArgs,omitempty"`
}

// Exec describes how to run a program. Init steps and processes share it.
// Command, Args, Env values, WorkingDir and Files are templates.
type Exec struct {
	// An image name. With images = Pull, the program runs inside this image. Otherwise the matching Program supplies the
	// fields that are omitted here. supd first looks in the namespace for a Program with this name, with or without the tag
	// and registry, and then for a built-in one (see supctl images).
	Image string `json:"image,omitempty"`
	// Set by the server. With images = Pull, it is the digest that the image is pinned to.
	ImageDigest string `json:"imageDigest,omitempty"`
	// The program to run and its arguments. They are not interpreted by a shell.
	Command []string `json:"command,omitempty"`
	// Arguments to append to command. If you specify an image but no command, they replace the Program's args.
	Args []string `json:"args,omitempty"`
	// Environment variables, either as a list of {name, value}, {name, fromSecret} or {name, fromFile} items, or as a map of names to values.
	Env Env `json:"env,omitempty"`
	// The user to run the program as, by name or ID. Switching to another user requires supd to run as root. Default: the
	// user that supd runs as, which is root with the supplied systemd units.
	User string `json:"user,omitempty"`
	// The group to run the program as, by name or ID. Default: the user's primary group.
	Group string `json:"group,omitempty"`
	// Additional groups, by name or ID. They are added to the groups that the user already has on the node.
	SupplementaryGroups []string `json:"supplementaryGroups,omitempty"`
	// The working directory of the program. Default: /.
	WorkingDir string `json:"workingDir,omitempty"`
	// The file mode creation mask of the program, in octal. Default: 022.
	Umask string `json:"umask,omitempty"`
	// Volumes and scratch directories to mount for this program only. Requires supd to run as root.
	Mounts []Mount `json:"mounts,omitempty"`
}

// InitStep is a step that runs before the processes. Steps run in order, and each must exit with status 0.
type InitStep struct {
	// The name of the step. Its log is named init-NAME.
	Name string `json:"name"`
	Exec
	// If true, the step runs only on new volumes, and does not run again once it has succeeded on them. Default: false,
	// which runs the step before every start.
	Once bool `json:"once,omitempty"`
	// The time limit for one attempt. Default: 10m.
	Timeout *Duration `json:"timeout,omitempty"`
	// The number of times to retry the step immediately after a failure. If all attempts fail, the member's whole
	// startup is retried with backoff. Default: 0.
	Retries int `json:"retries,omitempty"`
	// Resource limits for the step.
	Limits *Limits `json:"limits,omitempty"`
	Privileges
}

// Privileges control what a process or init step is allowed to do, independently of its user.
type Privileges struct {
	// The Linux capabilities, such as NET_BIND_SERVICE, that the program and its child processes can have. Requires supd
	// to run as root. A program that runs as root loses all other capabilities, and any other user is granted the listed
	// ones. Specify NONE on its own to drop all of root's capabilities. Default: all for root, none for other users.
	Capabilities []string `json:"capabilities,omitempty"`
	// If true, the program cannot gain privileges through setuid bits or file capabilities. Default: true, or false with
	// systemdDefaults.
	NoNewPrivs *bool `json:"noNewPrivileges,omitempty"`
	// Paths that are read-only for the program, including everything under them. Requires supd to run as root. Volumes,
	// scratch directories and a private /tmp stay writable. If you specify /, so do /dev and /proc.
	ReadOnly []string `json:"readOnlyPaths,omitempty"`
	// If true, the program gets a /tmp and /var/tmp that are private to the member and empty at every start. Requires
	// supd to run as root. Default: false.
	PrivateTmp bool `json:"privateTmp,omitempty"`
	// The system call filter: Default or Unconfined. Default blocks the calls that container runtimes block, such as mount
	// and bpf. It also covers hooks, probes, backups and supctl exec. If omitted, the program is unconfined.
	Seccomp string `json:"seccomp,omitempty"`
	// If true, the definition is rejected unless it or its Program specifies a user other than root. Default: false.
	NonRoot bool `json:"nonRoot,omitempty"`
	// The capabilities to use instead of the capabilities field if the program runs as root. This is useful when the
	// Program chooses the user.
	RootCapabilities []string `json:"rootCapabilities,omitempty"`
}

// Process is one program of a member. The first process is the main one.
type Process struct {
	// The name of the process. Use it to select the process in supctl logs -c and supctl exec -c.
	Name string `json:"name"`
	Exec
	// How output is written to the log. With file (default), the program writes directly to a file. Use pipe (the default
	// with an image) for programs that reopen /dev/stdout with >, which would truncate a file.
	Output string `json:"output,omitempty"`
	// The ports that the process listens on. They are used for DNS, probes, templates and placement.
	Ports []Port `json:"ports,omitempty"`
	// Files to write before the process starts. They are rewritten when the values in them change.
	Files []File `json:"files,omitempty"`
	// Checks whether the process has started. No other probe runs until this one passes. If it fails, the process is
	// restarted.
	Startup *Probe `json:"startup,omitempty"`
	// Checks whether the process is ready to serve. The service's DNS name resolves only to ready members. Without this
	// probe, the process is ready as soon as it has started.
	Readiness *Probe `json:"readiness,omitempty"`
	// Checks whether the process is still working. If the probe fails, the process is restarted.
	Liveness *Probe `json:"liveness,omitempty"`
	// Reports the role of the process among its peers, such as leader. The role is the probe's output, or the first
	// capture group of expect. Supports only exec and http. Only one process in a member can have this probe.
	Role *Probe `json:"role,omitempty"`
	// Checks whether a ready member can safely be stopped for a rollout, restart, scale-down or drain. The member is
	// stopped only if the probe passes. Supports only exec and http. Only one process in a member can have this probe.
	MayStop *Probe `json:"mayStop,omitempty"`
	// Commands or HTTP requests to run at specific points in the member's lifecycle, keyed by hook name.
	Hooks Hooks `json:"hooks,omitempty"`
	// Commands that back up the set's data on a schedule, up to 8. Each runs on one healthy member. Only the main process
	// can have backups. Changing them restarts no member.
	Backups []Backup `json:"backups,omitempty"`
	// The commands through which supd controls the database of a set with failover. Only the main process can have them.
	Replication *Replication `json:"replication,omitempty"`
	// Controls how the process is stopped.
	Stop Stop `json:"stop,omitzero"`
	// If true, child processes get the stop signal only after this process has exited, even with systemdDefaults.
	SignalMainOnly bool `json:"signalMainOnly,omitempty"`
	// Controls how the process is restarted after it exits.
	Restart Restart `json:"restart,omitzero"`
	// Other users that the program switches to, such as the user of nginx's worker processes. They get access to the
	// scratch directories and new volumes that the process mounts.
	MountUsers []string `json:"mountUsers,omitempty"`
	// Resource limits for the process.
	Limits *Limits `json:"limits,omitempty"`
	Privileges
}

// Output modes of a process.
const (
	OutputFile = "file"
	OutputPipe = "pipe"
)

// Port is a port of a process or a service. If the number of a process's port is 0, supd picks one and keeps it.
type Port struct {
	// The name of the port, used in SRV records and as ${port.NAME} in templates. Default: p followed by the port number,
	// such as p5432.
	Name string `json:"name"`
	// The port number. If it is 0, supd picks a port for each member, and the member keeps that port.
	Port int `json:"port"`
	// The protocol: TCP (default) or UDP.
	Protocol string `json:"protocol,omitempty"`
	// Only for a service: a TCP port on every node's own addresses that leads to the service's members.
	NodePort int `json:"nodePort,omitempty"`
	// Only for a service: the members' port that connections are forwarded to. Default: the members' port with the same
	// name, or else with the same number.
	TargetPort int `json:"targetPort,omitempty"`
}

// File is rendered for one member and private to it. Path and Content are
// templates.
type File struct {
	// The absolute path at which the process sees the file. A path outside the member's own directories requires supd to
	// run as root.
	Path string `json:"path"`
	// The permissions of the file, in octal. The file is owned by the user of the process. Default: 0600.
	Mode string `json:"mode,omitempty"`
	// The content of the file.
	Content string `json:"content,omitempty"`
	// A key of one of the namespace's secrets, as NAME/KEY, to use instead of content. The value is copied unchanged when
	// the member starts or reloads.
	FromSecret string `json:"fromSecret,omitempty"`
	// A secret file on the node to copy instead of using content, up to 16 MiB. The file is copied when
	// the member starts or reloads, and is not treated as a template.
	FromFile string `json:"fromFile,omitempty"`
	// A directory on the node. All of its files are copied as with fromFile, and path is the destination directory.
	FromDir string `json:"fromDir,omitempty"`
	// If true, the member starts without the file when its secret, file or directory is missing. Default: false.
	Optional bool `json:"optional,omitempty"`
	// If true, the onReload hook does not apply to this file, so a new content needs a restart. Default: false.
	NeedsRestart bool `json:"needsRestart,omitempty"`
}

// Probe checks the state of a process. Exactly one of Exec, HTTP, TCP, GRPC and Notify is set.
//
// With Notify the process reports its own state through sd_notify, which takes effect immediately. Startup passes on
// READY=1, and EXTEND_TIMEOUT_USEC is ignored. Readiness passes from READY=1 until STOPPING=1, except between
// RELOADING=1 and the next READY=1. Liveness fails on WATCHDOG=trigger, or after FailureThreshold periods without
// WATCHDOG=1. The process finds the period in WATCHDOG_USEC.
type Probe struct {
	// A command to run. The probe passes if it exits with status 0. It runs with the same user, environment and mounts
	// as the process.
	Exec []string `json:"exec,omitempty"`
	// An HTTP request to send. The probe passes if the response status is between 200 and 399.
	HTTP *HTTPGet `json:"http,omitempty"`
	// A TCP connection to open. The probe passes if the connection is accepted.
	TCP *TCPDial `json:"tcp,omitempty"`
	// A call to the standard gRPC health service, without TLS. The probe passes if the status is SERVING.
	GRPC *GRPCCall `json:"grpc,omitempty"`
	// If true, the process reports its own state through sd_notify (READY=1, RELOADING=1, STOPPING=1 and WATCHDOG=1).
	Notify bool `json:"notify,omitempty"`
	// A regular expression that the command's output or the HTTP response must match. Valid only with exec and http.
	Expect string `json:"expect,omitempty"`
	// How long to wait after the process starts before running the first check. Default: 0s.
	InitialDelay Duration `json:"initialDelay,omitempty"`
	// The interval between checks. Default: 10s.
	Period *Duration `json:"period,omitempty"`
	// The time limit for one check. Default: 1s.
	Timeout *Duration `json:"timeout,omitempty"`
	// The number of consecutive successful checks needed for the probe to pass. Only readiness probes accept a value
	// above 1. Default: 1.
	SuccessThreshold int `json:"successThreshold,omitempty"`
	// The number of consecutive failed checks needed for the probe to fail. Default: 3, or 1 for mayStop.
	FailureThreshold int `json:"failureThreshold,omitempty"`
	// The stop timeout to use when this startup or liveness probe triggers a restart. Default: the stop.timeout of the
	// process.
	StopTimeout *Duration `json:"stopTimeout,omitempty"`
}

// HTTPGet passes on a status from 200 to 399. Path, Host and Headers are templates.
type HTTPGet struct {
	// The request path, optionally with a query string. Default: /.
	Path string `json:"path,omitempty"`
	// The port number, or the name of one of the member's ports.
	Port IntOrString `json:"port"`
	// The host to send the request to. Default: the member's address.
	Host string `json:"host,omitempty"`
	// The scheme: http (default) or https. With https, the server's certificate is not verified.
	Scheme string `json:"scheme,omitempty"`
	// Request headers, as a map of names to values.
	Headers map[string]string `json:"headers,omitempty"`
}

// TCPDial passes when the port accepts a connection.
type TCPDial struct {
	// The port number, or the name of one of the member's ports.
	Port IntOrString `json:"port"`
	// The host to connect to. Default: the member's address.
	Host string `json:"host,omitempty"`
}

// GRPCCall calls the standard health service, without TLS. Service is a template.
type GRPCCall struct {
	// The port number, or the name of one of the member's ports.
	Port IntOrString `json:"port"`
	// The name of the gRPC service to check. By default, the probe checks the overall health of the server.
	Service string `json:"service,omitempty"`
}

// Stop controls how a process is signaled to exit and when it is killed. A member's processes are stopped in reverse
// order, each after the ones that follow it have exited.
type Stop struct {
	// The signal that stops the process, by name or number. Default: SIGTERM.
	Signal string `json:"signal,omitempty"`
	// How long the process has to exit before it is killed, including the time for its preStop hook. Default: 30s. A
	// container that runs Redis or Valkey gets 1h instead, unless its set has failover and several members. The longest
	// timeout in a member is the total for all of its processes. If one process is slow to exit, the next one is signaled
	// while the slow one is still running, so that the main process gets at least half of the total, or its own timeout if
	// that is shorter.
	Timeout *Duration `json:"timeout,omitempty"`
}

// Restart controls the backoff of a process that keeps exiting. The first restarts are immediate. After an exit code in
// NeverOn the process is not restarted, and the phase is Failed.
type Restart struct {
	// The delays between restarts of a process that keeps exiting.
	Backoff Backoff `json:"backoff,omitzero"`
	// Exit statuses, from 0 to 255, after which the process is not restarted.
	NeverOn []int `json:"neverOn,omitempty"`
}

// Backoff doubles from First up to Max, with jitter.
type Backoff struct {
	// The initial delay, which doubles with each further restart. A process that exits after running for a long time is
	// restarted immediately. Default: 1s.
	First *Duration `json:"first,omitempty"`
	// The maximum delay. Default: 1m.
	Max *Duration `json:"max,omitempty"`
}

// Limits are the resource limits of a process. CPU, Memory, Pids and IOWeight apply to the process, its children and its
// probes together, and require the matching cgroup v2 controllers on the node. The others apply to each process.
type Limits struct {
	// The CPU limit, in cores, such as 1.5 or 500m. It covers the process and its children. Requires cgroup v2.
	CPU string `json:"cpu,omitempty"`
	// The memory limit, such as 4Gi. The minimum is 1Mi. If the limit is exceeded, the kernel kills the process and its
	// children (OOMKilled). Requires cgroup v2.
	Memory Quantity `json:"memory,omitempty"`
	// The maximum number of processes and threads. Requires cgroup v2.
	Pids int64 `json:"pids,omitempty"`
	// The relative share of I/O on a busy disk, from 1 to 10000. A process without this setting has a weight of 100.
	// Requires cgroup v2, and a disk that uses the BFQ scheduler or has io.cost.qos enabled.
	IOWeight int `json:"ioWeight,omitempty"`
	// The maximum number of open files.
	Nofile uint64 `json:"nofile,omitempty"`
	// The maximum size of a core dump: a number of bytes, a size such as 1Gi, or unlimited.
	Core *Bytes `json:"core,omitempty"`
	// The nice value, from -20 (highest priority) to 19 (lowest priority).
	Nice *int `json:"nice,omitempty"`
	// The kernel's oom_score_adj value, from -1000 (never killed) to 1000 (killed first).
	OOMScore *int `json:"oomScore,omitempty"`
	// Other resource limits by name, such as memlock, nproc or stack. Each value is a number, a size or unlimited.
	Rlimits map[string]IntOrString `json:"rlimits,omitempty"`
}
