package client

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"time"

	"supd/supervisor/spec"
)

// Heartbeat sends an agent's heartbeat. The client must be connected to the leader. It does not retry, because the next
// heartbeat follows soon.
func (c *Client) Heartbeat(ctx context.Context, h Heartbeat) (HeartbeatAnswer, error) {
	return doOnce[HeartbeatAnswer](ctx, c, call{method: http.MethodPost, path: "/v1/internal/heartbeat", body: h})
}

// Report sends a state.Report to the leader. It does not retry: the agent numbers its reports and decides when to resend.
func (c *Client) Report(ctx context.Context, report any) error {
	_, err := c.once(ctx, call{method: http.MethodPost, path: "/v1/internal/report", body: report})
	return err
}

// Register sends a state.Registration to the leader.
func (c *Client) Register(ctx context.Context, node any) error {
	_, err := c.once(ctx, call{method: http.MethodPost, path: "/v1/internal/register", body: node})
	return err
}

// RenewCertificate asks the called node to issue a new certificate for the key that signed the request.
func (c *Client) RenewCertificate(ctx context.Context, request []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, c.opts.RequestTimeout)
	defer cancel()
	body := CertificateRequest{Request: string(request)}
	out, err := doOnce[Certificate](ctx, c, call{method: http.MethodPost, path: "/v1/internal/certificate", body: body, readOnly: true})
	if err != nil {
		return nil, err
	}
	return []byte(out.Certificate), nil
}

// Stopping sets or clears the flag that marks the whole cluster as stopping.
func (c *Client) Stopping(ctx context.Context, stopping bool) error {
	_, err := c.do(ctx, call{method: http.MethodPost, path: "/v1/internal/stopping", body: StoppingRequest{Stopping: stopping}, idempotent: true}, nil)
	return err
}

// NodeLogs opens a log on the node that owns the member.
func (c *Client) NodeLogs(ctx context.Context, ns, member string, o LogOptions) (io.ReadCloser, error) {
	q := o.Query()
	q.Set("namespace", ns)
	q.Set("member", member)
	return c.stream(ctx, "/v1/internal/logs", q)
}

// NodeConnections opens the called node's stream of the connections to some services' addresses. The caller must close it.
func (c *Client) NodeConnections(ctx context.Context, addresses []string) (io.ReadCloser, error) {
	return c.stream(ctx, "/v1/internal/connections", url.Values{"address": addresses})
}

// NodeUsage returns the disk usage of a volume on the called node, in bytes.
func (c *Client) NodeUsage(ctx context.Context, ns, volume string) (int64, error) {
	q := url.Values{"namespace": {ns}, "volume": {volume}}
	out, err := getJSON[Usage](ctx, c, "/v1/internal/usage", q)
	return out.UsedBytes, err
}

// NodeProbes returns the probe status of a member on the called node.
func (c *Client) NodeProbes(ctx context.Context, ns, member string) ([]spec.ProbeStatus, error) {
	q := url.Values{"namespace": {ns}, "member": {member}}
	out, err := getJSON[Probes](ctx, c, "/v1/internal/probes", q)
	return out.Probes, err
}

// NodeMayStop runs the mayStop check of a member on the called node. It does not retry, because the result would be late.
func (c *Client) NodeMayStop(ctx context.Context, q MayStopRequest) (MayStop, error) {
	return doOnce[MayStop](ctx, c, call{method: http.MethodPost, path: "/v1/internal/may-stop", body: q})
}

// ClusterAddresses lists the addresses of all nodes.
type ClusterAddresses struct {
	Items []NodeAddresses `json:"items"`
}

// NodeAddresses are the addresses, as host:port, at which other nodes reach a node.
type NodeAddresses struct {
	Node   string `json:"node"`
	API    string `json:"api"`
	Raft   string `json:"raft"`
	Gossip string `json:"gossip"`
}

// ClusterAddresses returns the addresses of all nodes. It works without a leader.
func (c *Client) ClusterAddresses(ctx context.Context) (ClusterAddresses, error) {
	return getJSON[ClusterAddresses](ctx, c, "/v1/cluster/addresses", nil)
}

// NodeTrouble returns any fault that keeps the called node from taking part in replication.
func (c *Client) NodeTrouble(ctx context.Context) (Trouble, error) {
	return getJSON[Trouble](ctx, c, "/v1/internal/trouble", nil)
}

// Paths is a list of files on a node.
type Paths struct {
	Paths []string `json:"paths"`
	// Users are names of users, and Overrides are the files and directories of secrets. A node before 0.3.0 ignores both.
	Users     []string `json:"users,omitempty"`
	Overrides []string `json:"overrides,omitempty"`
	// Controllers are cgroup controllers, which such a node ignores too. In a response, OptionalLimits means that the
	// node starts members without them.
	Controllers    []string `json:"controllers,omitempty"`
	OptionalLimits bool     `json:"optionalLimits,omitempty"`
	// Servers are the servers of built-in Programs whose Versions a response includes. Installer is the node's command for
	// installing packages. Release 0.3.0 and earlier ignore all three.
	Servers   []string            `json:"servers,omitempty"`
	Versions  map[string][]string `json:"versions,omitempty"`
	Installer string              `json:"installer,omitempty"`
	// PIDs are processes. A response has the DataVersions of those that are servers whose data selects their version.
	PIDs         []int          `json:"pids,omitempty"`
	DataVersions map[int]string `json:"dataVersions,omitempty"`
	// Ports are TCP ports. A response has those on which a program listens, or in PortsError why that is unknown.
	Ports      []int  `json:"ports,omitempty"`
	PortsError string `json:"portsError,omitempty"`
	// MeasureDisks asks for the node's Disks. Release 0.7.0 and earlier ignore it.
	MeasureDisks bool        `json:"measureDisks,omitempty"`
	Disks        []DiskStats `json:"disks,omitempty"`
}

// NodeCheckPaths returns the paths, users and controllers that do not exist on the called node, and the overrides that do.
func (c *Client) NodeCheckPaths(ctx context.Context, ask Paths) (Paths, error) {
	return doOnce[Paths](ctx, c, call{method: http.MethodPost, path: "/v1/internal/missing-files", body: ask})
}

// NodeKeeper returns the status of the called node's keeper.
func (c *Client) NodeKeeper(ctx context.Context) (spec.KeeperStatus, error) {
	return getJSON[spec.KeeperStatus](ctx, c, "/v1/internal/keeper", nil)
}

// NodeUpgradeKeeper upgrades the called node's keeper. node is the forwarding node, and who is the requesting user.
func (c *Client) NodeUpgradeKeeper(ctx context.Context, node, who string) (KeeperUpgrade, error) {
	head := http.Header{HeaderForwarded: {node}, HeaderWho: {who}}
	return c.upgradeKeeper(ctx, call{method: http.MethodPost, path: "/v1/internal/upgrade-keeper", head: head})
}

// UpgradeKeeper replaces a node's keeper, in place, with the binary on that node's disk. Members are not affected. It
// may take up to UpgradeTimeout. An error with CodeRefused means that nothing was changed.
func (c *Client) UpgradeKeeper(ctx context.Context, node string) (KeeperUpgrade, error) {
	return c.upgradeKeeper(ctx, call{method: http.MethodPost, path: Nodes.ObjectPath("", node) + "/upgrade-keeper"})
}

// UpgradeTimeout is how long a keeper may take to check the new binary, quiesce and execute it.
const UpgradeTimeout = 20 * time.Second

func (c *Client) upgradeKeeper(ctx context.Context, k call) (KeeperUpgrade, error) {
	ctx, cancel := context.WithTimeout(ctx, max(UpgradeTimeout, c.opts.RequestTimeout))
	defer cancel()
	return doOnce[KeeperUpgrade](ctx, c, k)
}

// LeaseTable returns the expiry time of each node's lease, according to the leader.
func (c *Client) LeaseTable(ctx context.Context) (map[string]time.Time, error) {
	out, err := getJSON[Leases](ctx, c, "/v1/internal/leases", nil)
	return out.Until, err
}
