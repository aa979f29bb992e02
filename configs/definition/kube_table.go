package definition

import (
	"fmt"
	"slices"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// An outcome is how supd handles a Kubernetes field or kind.
type outcome int

const (
	// supported has the same meaning as in Kubernetes. The note gives the native equivalent and any limits.
	supported outcome = iota
	// ignored is only relevant to Kubernetes itself. One warning lists all such fields.
	ignored
	// silent is set by the Kubernetes API server, or is equivalent to omitting it.
	silent
	// refused cannot be ignored without changing the meaning. The note is the error message.
	refused
	// refusedIfNew asks for existing storage, and is a Hazard of the set that uses it.
	refusedIfNew
)

func (o outcome) String() string {
	return [...]string{"supported", "ignored with a warning", "ignored silently", "rejected", "rejected for a new volume"}[o]
}

// notYet ends the notes about features that a later version may add.
const notYet = "not supported by this version"

// kubeField is one row of the table.
type kubeField struct {
	name string
	is   outcome
	note string
}

// kubeType is a Kubernetes type as used at one position in a manifest.
type kubeType struct {
	name string
	// api is the Kubernetes name of the type, if it differs from name because support depends on the position.
	api string
	// where is the position in a manifest, for the manual.
	where  string
	fields []kubeField
}

func (t *kubeType) field(name string) *kubeField {
	for i := range t.fields {
		if t.fields[i].name == name {
			return &t.fields[i]
		}
	}
	return nil
}

func (t *kubeType) names() []string {
	return xslices.Map(t.fields, func(f kubeField) string { return f.name })
}

// supported returns the names of the supported fields.
func (t *kubeType) supported() (names []string) {
	for _, f := range t.fields {
		if f.is == supported {
			names = append(names, f.name)
		}
	}
	return names
}

// kubeTypes are the parts of the table in order.
var kubeTypes = [][]kubeType{kubeSetTypes, kubePodTypes, kubeContainerTypes, kubeConfigTypes, kubeServiceTypes}

// typeOf finds a type of the table.
func typeOf(name string) *kubeType {
	for _, list := range kubeTypes {
		for i := range list {
			if list[i].name == name {
				return &list[i]
			}
		}
	}
	panic(fmt.Sprintf("definition: type %q is missing from the Kubernetes field table", name))
}

// kubeKind is how supd handles a whole document.
type kubeKind struct {
	version, kind string
	is            outcome
	note          string
}

// The Kubernetes API versions of the kinds in the table.
const (
	kubeBatchV1      = "batch/v1"
	kubePolicyV1     = "policy/v1"
	kubeRBACV1       = "rbac.authorization.k8s.io/v1"
	kubeStorageV1    = "storage.k8s.io/v1"
	kubeNetworkV1    = "networking.k8s.io/v1"
	kubeScalingV2    = "autoscaling/v2"
	kubeSchedulingV1 = "scheduling.k8s.io/v1"
)

const (
	onlyStatefulSets = "%s is not supported because supd runs only StatefulSets"
	onlyAPIClients   = "supd has no Kubernetes API for programs to access"
)

// kubeKinds lists the kinds that manifests of stateful applications typically contain.
var kubeKinds = []kubeKind{
	{spec.KubeAppsV1, spec.KindStatefulSet, supported, "see the fields below"},
	{spec.KubeCoreV1, spec.KindService, supported, "becomes a DNS name for the ready members, with node ports and an address if its type asks for them"},
	{spec.KubeCoreV1, kindConfigMap, supported, "becomes files and environment variables of the sets applied with it (see the fields below)"},
	{kubePolicyV1, kindBudget, supported, "checked against the sets applied with it (see the fields below)"},
	{spec.KubeCoreV1, kindClaim, supported, "provides the volume size for a set that refers to the claim. Apply the claim and the set together"},
	{spec.KubeCoreV1, kindSecret, supported, "data and stringData are stored encrypted in the cluster. " +
		"All other fields except the name and namespace are ignored"},
	{spec.KubeCoreV1, "Namespace", ignored, "a namespace exists automatically as soon as it contains an object"},
	{spec.KubeCoreV1, "ServiceAccount", ignored, onlyAPIClients},
	{kubeRBACV1, "Role", ignored, onlyAPIClients},
	{kubeRBACV1, "RoleBinding", ignored, onlyAPIClients},
	{kubeRBACV1, "ClusterRole", ignored, onlyAPIClients},
	{kubeRBACV1, "ClusterRoleBinding", ignored, onlyAPIClients},
	{kubeStorageV1, "StorageClass", ignored, localVolumes},
	{kubeSchedulingV1, "PriorityClass", ignored, noPreemption},
	{spec.KubeCoreV1, kindVolume, ignored, "each member gets a new, empty directory on its node. To use existing data, mount its path as a hostPath"},
	{kubeNetworkV1, "NetworkPolicy", refused, "supd does not translate network policies, " +
		"and ignoring a NetworkPolicy would allow traffic that the policy is meant to block"},
	{kubeNetworkV1, "Ingress", refused, "supd does not route external traffic. Clients connect to the members by their DNS names"},
	{kubeScalingV2, "HorizontalPodAutoscaler", refused, "supd does not scale sets automatically. To change the replica count, use supctl scale"},
	{spec.KubeCoreV1, "Pod", refused, onlyStatefulSets},
	{spec.KubeAppsV1, "Deployment", refused, onlyStatefulSets},
	{spec.KubeAppsV1, "DaemonSet", refused, onlyStatefulSets},
	{spec.KubeAppsV1, "ReplicaSet", refused, onlyStatefulSets},
	{kubeBatchV1, "Job", refused, onlyStatefulSets},
	{kubeBatchV1, "CronJob", refused, onlyStatefulSets},
}

// isKubeKind reports whether a kind exists in Kubernetes but not in supd.
func isKubeKind(kind string) bool {
	return !slices.Contains(appliedKinds, kind) && slices.ContainsFunc(kubeKinds, func(k kubeKind) bool { return k.kind == kind })
}

// kubeVersions returns the API versions in the table, without duplicates.
func kubeVersions() []string {
	var out []string
	for _, k := range kubeKinds {
		out = xslices.AppendNew(out, k.version)
	}
	return out
}

// supportedVersions returns the API versions of the supported kinds, for messages.
func supportedVersions() []string {
	var out []string
	for _, k := range kubeKinds {
		if k.is == supported && !slices.Contains(out, k.version) {
			out = append(out, k.version)
		}
	}
	return out
}

const (
	noFinalizers   = "finalizers are " + notYet
	noOwners       = "owner references are " + notYet
	noGenerateName = "generated names are not supported. Specify a name instead"
	setByServer    = "set by the Kubernetes API server"
	onlyOneValue   = "only one value is possible"
	localVolumes   = "volumes are always local directories on the node"
	noPreemption   = "supd never preempts one member to run another"
	noBinding      = "the claim is not bound to a PersistentVolume, so the directory would start empty"
)

// serverMeta appends the metadata fields that the Kubernetes API server sets.
func serverMeta(f ...kubeField) []kubeField {
	for _, name := range []string{
		"uid", "resourceVersion", "generation", "creationTimestamp", "selfLink", "managedFields",
		"deletionTimestamp", "deletionGracePeriodSeconds",
	} {
		f = append(f, kubeField{name, silent, setByServer})
	}
	return f
}

// documentFields are the top-level fields of a document that has a spec.
var documentFields = []kubeField{
	{"apiVersion", supported, ""},
	{"kind", supported, ""},
	{"metadata", supported, ""},
	{"spec", supported, ""},
	{"status", silent, setByServer},
}

var kubeSetTypes = []kubeType{
	{"StatefulSet", "", "top level", documentFields},
	{"ObjectMeta", "", "metadata", serverMeta(
		kubeField{"name", supported, "metadata.name"},
		kubeField{"namespace", supported, "metadata.namespace"},
		kubeField{"labels", supported, "metadata.labels"},
		kubeField{"annotations", supported, "metadata.annotations"},
		kubeField{"generateName", refused, noGenerateName},
		kubeField{"ownerReferences", refused, noOwners},
		kubeField{"finalizers", refused, noFinalizers},
	)},
	{"StatefulSetSpec", "", "spec", []kubeField{
		{"replicas", supported, "replicas. If omitted, an existing set keeps its current replica count"},
		{"serviceName", supported, "serviceName"},
		{"podManagementPolicy", supported, "podManagementPolicy"},
		{"updateStrategy", supported, "updateStrategy"},
		{"minReadySeconds", supported, "minReady. If omitted, a rollout waits 10s after each member. Set it to 0 for the Kubernetes default"},
		{"revisionHistoryLimit", supported, "revisionHistoryLimit"},
		{"ordinals", supported, "ordinals"},
		{"persistentVolumeClaimRetentionPolicy", supported, "volumeRetention"},
		{"selector", supported, "must match the template's labels. supd itself identifies members by the name of their set"},
		{"template", supported, "processes, init, scratch, placement"},
		{"volumeClaimTemplates", supported, "volumes. Each template creates one directory per member"},
	}},
	{"StatefulSetUpdateStrategy", "", "spec.updateStrategy", []kubeField{
		{"type", supported, "updateStrategy.type"},
		{"rollingUpdate", supported, "updateStrategy.rollingUpdate"},
	}},
	{"RollingUpdateStatefulSetStrategy", "", "spec.updateStrategy.rollingUpdate", []kubeField{
		{"partition", supported, "partition"},
		{"maxUnavailable", supported, "maxUnavailable, which limits how many members can be down for any planned disruption. " +
			"As in Kubernetes, a percentage is rounded down, to a minimum of 1"},
	}},
	{"StatefulSetOrdinals", "", "spec.ordinals", []kubeField{
		{"start", supported, "ordinals.start"},
	}},
	{"StatefulSetPersistentVolumeClaimRetentionPolicy", "", "spec.persistentVolumeClaimRetentionPolicy", []kubeField{
		{"whenScaled", supported, "volumeRetention.whenScaled"},
		{"whenDeleted", supported, "volumeRetention.whenDeleted"},
	}},
	{"LabelSelector", "", "spec.selector", []kubeField{
		{"matchLabels", supported, "checked against the template's labels"},
		{"matchExpressions", supported, "checked against the template's labels"},
	}},
	{"LabelSelectorRequirement", "", "spec.selector.matchExpressions[]", []kubeField{
		{"key", supported, ""},
		{"operator", supported, "In, NotIn, Exists, DoesNotExist"},
		{"values", supported, ""},
	}},
	{"PersistentVolumeClaim", "", "spec.volumeClaimTemplates[]", []kubeField{
		{"apiVersion", silent, onlyOneValue},
		{"kind", silent, onlyOneValue},
		{"metadata", supported, ""},
		{"spec", supported, ""},
		{"status", silent, setByServer},
	}},
	{"ClaimMeta", "ObjectMeta", "spec.volumeClaimTemplates[].metadata", serverMeta(
		kubeField{"name", supported, "volumes[].name"},
		kubeField{"namespace", silent, "the set's namespace is used"},
		kubeField{"labels", ignored, "volumes do not have their own labels"},
		kubeField{"annotations", ignored, "volumes have no annotations"},
		kubeField{"generateName", refused, noGenerateName},
		kubeField{"ownerReferences", refused, noOwners},
		kubeField{"finalizers", refused, noFinalizers},
	)},
	{"PersistentVolumeClaimSpec", "", "spec.volumeClaimTemplates[].spec", []kubeField{
		{"resources", supported, ""},
		{"accessModes", supported, "regardless of the mode, a volume belongs to one member and is writable. ReadOnlyMany alone is rejected for a new volume"},
		{"volumeMode", supported, "must be Filesystem. Block is rejected"},
		{"storageClassName", supported, "in a new set, selects a storage class that some node has. Any other name is ignored with a warning"},
		{"volumeAttributesClassName", ignored, localVolumes},
		{"selector", refusedIfNew, noBinding},
		{"volumeName", refusedIfNew, noBinding},
		{"dataSource", refused, "populating a volume from a data source is " + notYet},
		{"dataSourceRef", refused, "populating a volume from a data source is " + notYet},
	}},
	{"VolumeResourceRequirements", "", "spec.volumeClaimTemplates[].spec.resources", []kubeField{
		{"requests", supported, "requests.storage becomes volumes[].size"},
		{"limits", refused, "volume size limits are " + notYet},
	}},
}

const (
	noBalancer = "supd does not configure external load balancers"
	anyMember  = "each connection goes to any ready member"
)

var kubeServiceTypes = []kubeType{
	{"Service", "", "top level", documentFields},
	{"ServiceSpec", "", "spec", []kubeField{
		{"clusterIP", supported, "should be None. If it is omitted, a warning explains that the name resolves directly to the ready members. " +
			"A fixed address is rejected"},
		{"publishNotReadyAddresses", supported, "publishNotReadyAddresses"},
		{"selector", supported, "becomes a supd/set selector that names the matching set. That set must be applied with the service. " +
			"If the service is a set's serviceName, the service lists that set's members regardless of the selector. " +
			"Otherwise, a selector with " + podNameLabel + " or " + podIndexLabel + " becomes a supd/member selector. " +
			"The key " + spec.SelectRole + " is kept, and selects the members with that role"},
		{"ports", supported, "ports"},
		{"type", supported, "type, if the service forwards ports. LoadBalancer also sets address to auto. ExternalName is rejected"},
		{"clusterIPs", silent, "repeats clusterIP"},
		{"internalTrafficPolicy", ignored, anyMember},
		{"ipFamilies", ignored, "determined by the cluster's address plan"},
		{"ipFamilyPolicy", ignored, "determined by the cluster's address plan"},
		{"sessionAffinity", ignored, anyMember},
		{"sessionAffinityConfig", ignored, anyMember},
		{"trafficDistribution", ignored, anyMember},
		{"allocateLoadBalancerNodePorts", ignored, "a LoadBalancer service always gets node ports"},
		{"externalIPs", ignored, "a service can only have an address from the cluster's address pool"},
		{"externalName", refused, "names outside the cluster are " + notYet},
		{"externalTrafficPolicy", ignored, anyMember},
		{"loadBalancerIP", supported, "address, if it is a free address of the pool. Otherwise supd chooses an address, with a warning"},
		{"loadBalancerClass", ignored, noBalancer},
		{"loadBalancerSourceRanges", supported, "allow. An IPv6 range, or a range with host bits such as 10.0.0.1/8, is rejected. " +
			"If the field is omitted, the annotation " + rangesAnnotation + " is used"},
		{"healthCheckNodePort", ignored, noBalancer},
	}},
	{"ServicePort", "", "spec.ports[]", []kubeField{
		{"name", supported, "ports[].name"},
		{"port", supported, "ports[].port"},
		{"protocol", supported, "ports[].protocol"},
		{"targetPort", supported, "ports[].targetPort, or ports[].port if the service is only a DNS name. " +
			"A ClusterIP service whose targetPort differs from its port requires an address pool"},
		{"appProtocol", ignored, "supd does not inspect traffic"},
		{"nodePort", supported, "ports[].nodePort. Ignored with a warning unless the type is NodePort or LoadBalancer"},
	}},
	{"PodDisruptionBudget", "", "top level", documentFields},
	{"PodDisruptionBudgetSpec", "", "spec", []kubeField{
		{"selector", supported, "selects the StatefulSet to check, among those applied with this PodDisruptionBudget. Produces a warning if none matches"},
		{"maxUnavailable", supported, "rejected if it is lower than the set's updateStrategy.rollingUpdate.maxUnavailable. " +
			"A budget that allows no disruption produces a warning instead"},
		{"minAvailable", supported, "rejected if it is higher than the set's replica count minus its updateStrategy.rollingUpdate.maxUnavailable"},
		{"unhealthyPodEvictionPolicy", ignored, "unhealthy members always count against the budget"},
	}},
}
