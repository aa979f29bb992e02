package server

import (
	"reflect"
	"strings"

	"supd/supervisor/api"
	"supd/supervisor/client"
	"supd/supervisor/server/metrics"
	"supd/supervisor/server/openapi"
	"supd/supervisor/spec"
)

// shape is what the OpenAPI description needs to know about a route, beyond its row in Routes.
type shape struct {
	in, optionalIn reflect.Type   // the request body
	out            []reflect.Type // the response. The default for a write is writeResult
	failures       []reflect.Type
	media, upgrade string
	// parameters are keys of parameterHelp, separated by spaces. consistent, dryRun and reason are added automatically.
	parameters string
}

func typeOf[T any]() reflect.Type { return reflect.TypeFor[T]() }

func returns[T any]() []reflect.Type { return []reflect.Type{typeOf[T]()} }

// returnsStored is for a write that returns its object, or only its result if the object no longer exists.
func returnsStored[T any]() []reflect.Type { return []reflect.Type{typeOf[T](), typeOf[writeResult]()} }

func putShape[T any](parameters string) shape {
	return shape{in: typeOf[T](), out: returnsStored[T](), parameters: "If-Match If-None-Match " + parameters}
}

// routeShapes returns the shapes by method and pattern. A write needs no line if it has no body or parameters and
// returns only its result.
func routeShapes() map[string]shape {
	const (
		ns     = "/v1/namespaces/{ns}"
		set    = ns + "/statefulsets/{name}"
		member = ns + "/members/{name}"
		volume = ns + "/volumes/{name}"
		secret = ns + "/secrets/{name}"
		node   = "/v1/nodes/{name}"
	)
	shapes := map[string]shape{
		"GET /healthz":               {out: returns[map[string]string]()},
		"GET /readyz":                {out: returns[map[string]string]()},
		"GET /metrics":               {media: openapi.Text},
		"GET /v1/metrics":            {media: openapi.Text},
		"GET /v1/prometheus/targets": {out: returns[[]metrics.Target](), parameters: "port"},
		"GET /v1/stats":              {out: returns[api.Stats]()},
		"GET " + ns + "/stats":       {out: returns[api.Stats]()},
		"GET /v1/problems":           {out: returns[api.Problems]()},
		"GET " + ns + "/problems":    {out: returns[api.Problems]()},
		"GET /v1/version":            {out: returns[api.Version]()},
		"GET /v1/goroutines":         {media: openapi.Text},
		"GET /v1/whoami":             {out: returns[api.Whoami]()},
		"GET " + client.CAPath:       {out: returns[api.CA]()},
		"GET " + openAPIPath:         {out: returns[map[string]any]()},

		"GET /v1/cluster":                  {out: returns[spec.ClusterStatus]()},
		"GET /v1/cluster/addresses":        {out: returns[client.ClusterAddresses]()},
		"GET /v1/cluster/snapshot":         {media: openapi.Binary},
		"POST /v1/cluster/restore":         {in: typeOf[client.RestoreRequest](), out: returns[client.Restored]()},
		"PUT /v1/cluster/address-pool":     {in: typeOf[spec.AddressPool]()},
		"PUT /v1/cluster/images":           {in: typeOf[api.ImageMode]()},
		"POST /v1/cluster/transfer-leader": {optionalIn: typeOf[api.TransferRequest](), out: returns[api.Transferred]()},
		"GET /v1/cluster/ca":               {out: returns[client.CAStatus]()},
		"POST /v1/cluster/rotate-ca":       {in: typeOf[client.RotateCARequest](), out: returns[client.CAStatus]()},
		"POST /v1/cluster/init":            {out: returns[spec.ClusterStatus]()},
		"GET /v1/cluster/join-tokens":      {out: returns[joinTokenList]()},
		"POST /v1/cluster/join-tokens":     {in: typeOf[client.NewJoinToken](), out: returns[client.JoinToken]()},
		"POST /v1/join":                    {in: typeOf[client.JoinRequest](), out: returns[client.Welcome]()},

		"GET /v1/accounts":        {out: returns[spec.List[spec.Account]]()},
		"GET /v1/accounts/{name}": {out: returns[spec.Account]()},
		"PUT /v1/accounts/{name}": {in: typeOf[api.AccountRequest](), out: returns[api.Credentials]()},

		"POST " + client.ApplyPath: {
			in:         typeOf[client.ApplyRequest](),
			out:        returns[client.ApplyAnswer](),
			failures:   returns[client.ApplyAnswer](),
			parameters: "acceptUnhealthy confirm",
		},
		"PUT /v1/namespaces/{name}":         putShape[spec.Namespace](""),
		"DELETE /v1/namespaces/{name}":      {parameters: "If-Match"},
		"PUT " + ns + "/services/{name}":    putShape[spec.Service](""),
		"DELETE " + ns + "/services/{name}": {parameters: "If-Match"},
		"PUT " + ns + "/programs/{name}":    putShape[spec.Program](""),
		"DELETE " + ns + "/programs/{name}": {parameters: "If-Match"},
		"GET " + ns + "/tls/ca":             {out: returns[api.CA]()},
		"GET " + ns + "/deleted":            {out: returns[spec.List[api.Deleted]]()},
		"POST " + ns + "/undelete":          {in: typeOf[api.UndeleteRequest](), out: returnsStored[spec.StatefulSet](), parameters: "confirm"},

		"GET /v1/images":                 {out: returns[spec.List[api.Image]]()},
		"GET " + ns + "/images":          {out: returns[spec.List[api.Image]]()},
		"POST " + ns + "/images":         {out: returns[spec.List[api.Image]](), parameters: "image"},
		"DELETE " + ns + "/images":       {parameters: "image"},
		"POST " + set + "/update-images": {out: returnsStored[spec.StatefulSet](), parameters: "If-Match confirm"},

		"PUT " + webhookPath:            putShape[spec.Webhook](""),
		"DELETE " + webhookPath:         {parameters: "If-Match"},
		"POST " + webhookPath + "/test": {out: returns[api.WebhookAnswer]()},

		"PUT " + secret:            putShape[spec.Secret]("confirm"),
		"POST " + secret + "/keys": {in: typeOf[api.SecretChange](), out: returnsStored[spec.Secret](), parameters: "If-Match confirm"},
		"DELETE " + secret:         {parameters: "If-Match confirm"},

		"PUT " + set:           putShape[spec.StatefulSet]("acceptUnhealthy confirm"),
		"DELETE " + set:        {parameters: "If-Match"},
		"GET " + set + "/plan": {out: returns[api.Preview](), parameters: "action replicas toRevision acceptUnhealthy"},
		"POST " + set + "/plan": {
			in:         typeOf[api.PreviewRequest](),
			out:        returns[api.Preview](),
			parameters: "If-Match If-None-Match acceptUnhealthy offline",
		},
		"GET " + set + "/scale":             {out: returns[api.Scale]()},
		"PUT " + set + "/scale":             {in: typeOf[api.ScaleRequest](), out: returnsStored[spec.StatefulSet](), parameters: "If-Match acceptUnhealthy"},
		"POST " + set + "/restart":          {optionalIn: typeOf[api.RestartRequest]()},
		"POST " + set + "/stop":             {parameters: "acceptUnhealthy"},
		"POST " + set + "/snapshot":         {in: typeOf[api.SetCopyRequest](), out: returns[api.SetCopyBegun]()},
		"POST " + set + "/restore":          {in: typeOf[api.SetCopyRequest](), out: returns[api.SetCopyBegun]()},
		"POST " + set + "/backup":           {optionalIn: typeOf[api.BackupRequest]()},
		"POST " + set + "/switchover":       {optionalIn: typeOf[api.SwitchoverRequest](), parameters: "confirm"},
		"POST " + set + "/failover":         {optionalIn: typeOf[api.FailoverRequest]()},
		"POST " + set + "/upgrade-database": {in: typeOf[api.UpgradeRequest](), out: returns[spec.DatabaseUpgrade]()},
		"POST " + set + "/labels":           {in: typeOf[api.Labels]()},
		"GET " + set + "/rollout":           {out: returns[api.Rollout]()},
		"POST " + set + "/rollout/pause":    {out: returnsStored[api.Rollout](), parameters: "If-Match"},
		"POST " + set + "/rollout/resume":   {out: returnsStored[api.Rollout](), parameters: "If-Match"},
		"POST " + set + "/rollout/undo":     {optionalIn: typeOf[api.UndoRequest](), out: returnsStored[api.Rollout](), parameters: "If-Match confirm"},

		"GET " + member + "/plan":         {out: returns[api.Preview](), parameters: "action"},
		"GET " + member + "/starts":       {out: returns[spec.List[api.Start]]()},
		"GET " + member + "/logs":         {media: openapi.Text, parameters: "process previous follow tail since sinceTime timestamps redacted"},
		"POST " + member + "/exec":        {in: typeOf[api.ExecOptions](), upgrade: api.ExecProtocol},
		"POST " + member + "/stop":        {parameters: "acceptUnhealthy"},
		"POST " + movePath:                {optionalIn: typeOf[api.MoveRequest](), out: returns[api.MovePlan](), parameters: "confirm"},
		"POST " + moveVolumePath:          {optionalIn: typeOf[api.MoveRequest](), out: returns[api.MovePlan]()},
		"POST " + cancelVolumeMovePath:    {out: returns[api.MovePlan]()},
		"POST " + member + "/rebuild":     {optionalIn: typeOf[api.RebuildRequest](), out: returns[api.MovePlan]()},
		"POST " + member + "/cancel-move": {out: returns[api.MovePlan]()},

		"POST " + volume + "/release-snapshot":      {optionalIn: typeOf[api.ReleaseRequest](), out: returnsStored[spec.Volume](), parameters: "If-Match"},
		"POST " + volume + "/undo-release-snapshot": {out: returnsStored[spec.Volume]()},

		"POST " + volume + "/release":      {optionalIn: typeOf[api.ReleaseRequest](), out: returnsStored[spec.Volume](), parameters: "If-Match confirm"},
		"POST " + volume + "/undo-release": {out: returnsStored[spec.Volume]()},
		"POST " + volume + "/adopt":        {out: returnsStored[spec.Volume](), parameters: "If-Match"},
		"POST " + volume + "/abandon":      {optionalIn: typeOf[api.ConfirmRequest](), out: returnsStored[spec.Volume](), parameters: "If-Match"},

		"GET " + node + "/plan":            {out: returns[api.Preview](), parameters: "action"},
		"POST " + node + "/forget":         {optionalIn: typeOf[api.ConfirmRequest]()},
		"POST " + node + "/evict":          {optionalIn: typeOf[api.ConfirmRequest]()},
		"POST " + node + "/confirm-move":   {optionalIn: typeOf[api.ConfirmMoveRequest]()},
		"POST " + node + "/drain-move":     {optionalIn: typeOf[api.MoveLimits](), out: returns[api.DrainPlan](), parameters: "confirm"},
		"POST " + node + "/labels":         {in: typeOf[api.Labels]()},
		"POST " + node + "/upgrade-keeper": {out: returns[api.KeeperUpgrade]()},
	}
	addCollection[spec.StatefulSet](shapes, api.StatefulSets, "failover")
	addCollection[spec.Member](shapes, api.Members, "")
	addCollection[spec.Volume](shapes, api.Volumes, "usage")
	addCollection[spec.Service](shapes, api.Services, "")
	addCollection[spec.Program](shapes, api.Programs, "")
	addCollection[spec.Secret](shapes, api.Secrets, "")
	addCollection[spec.Webhook](shapes, api.Webhooks, "")
	addCollection[spec.Revision](shapes, api.Revisions, "")
	addCollection[spec.Namespace](shapes, api.Namespaces, "")
	addCollection[spec.Node](shapes, api.Nodes, "")
	addCollection[spec.Event](shapes, api.Events, "for set sinceTime untilTime")
	for _, rt := range Routes() {
		if strings.HasSuffix(rt.Pattern, "/explain") {
			shapes[rt.Method+" "+rt.Pattern] = shape{out: returns[api.Explanation]()}
		}
	}
	return shapes
}

// addCollection adds the shapes of the routes that read a kind, whose objects have type T.
func addCollection[T any](shapes map[string]shape, r api.Resource, listParameters string) {
	const watch = "watch after minIndex "
	list := shape{out: returns[spec.List[T]](), parameters: "labelSelector " + watch + listParameters}
	path := "/v1/" + string(r)
	shapes["GET "+path] = list
	if r.Namespaced() {
		path = "/v1/namespaces/{ns}/" + string(r)
		shapes["GET "+path] = list
	}
	shapes["GET "+path+"/{name}"] = shape{out: returns[T](), parameters: watch}
}
