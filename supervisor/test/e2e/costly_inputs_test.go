package e2e

import (
	"fmt"
	"strconv"
	"strings"
)

// numbered repeats a text n times, with the count in place of each #.
func numbered(n int, text string) string {
	var b strings.Builder
	for i := range n {
		b.WriteString(strings.ReplaceAll(text, "#", strconv.Itoa(i)))
	}
	return b.String()
}

// filling repeats a text as numbered does, up to about size bytes.
func filling(size int, text string) string {
	return numbered(size/(len(text)+4*strings.Count(text, "#")), text)
}

const (
	mebibyte = 1_000_000
	half     = mebibyte / 2
)

func hclSet(body string) string { return "statefulset \"a\" {\n" + body + "\n}\n" }

func hclProcess(body string) string {
	return hclSet("process \"m\" {\ncommand = [\"true\"]\n" + body + "\n}")
}

// withTemplate returns a set with one file, whose content is the value of an expression.
func withTemplate(expr string) string {
	return hclProcess(`file "/tmp/f" { content = "${` + expr + `}" }`)
}

// bound evaluates body with x bound to first, after step was applied to x n times.
func bound(first, step string, n int, body string) string {
	return "[for x in [" + first + "] : " + strings.Repeat("[for x in ["+step+"] : ", n) + body + strings.Repeat("][0]", n+1)
}

// letters returns an expression that repeats the letter a 10^n times.
func letters(n int) string {
	return strings.Repeat("replace(", n) + `"a"` + strings.Repeat(`, "a", "aaaaaaaaaa")`, n)
}

func often(expr string) string {
	return "length([for i in range(1000) : [for j in range(1000) : " + expr + "]])"
}

func manifest(name, pod string) string {
	return "---\n{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: " + name + "}, spec: {selector: {matchLabels: {app: " + name +
		"}}, template: {metadata: {labels: {app: " + name + "}}, spec: {" + pod + "}}}}\n"
}

func container(fields string) string {
	return "containers: [{name: m, image: x, command: [x], " + fields + "}]"
}

func configMap(name, data string) string {
	return "---\n{apiVersion: v1, kind: ConfigMap, metadata: {name: " + name + "}, data: {" + data + "}}\n"
}

func nativeSet(spec string) string {
	return "{apiVersion: supd/v1, kind: StatefulSet, metadata: {name: a}, spec: {" + spec + "}}\n"
}

// costlyDefinitions must be refused. Each is at most a MiB, and would take minutes or gigabytes without a bound.
func costlyDefinitions() map[string]string {
	doubling := `env = [{name = "V0", value = "xxxxxxxx"}`
	for i := range 39 {
		doubling += fmt.Sprintf(`, {name = "V%d", value = "${env.V%d}${env.V%[2]d}"}`, i+1, i)
	}
	big, ten := strings.Repeat("x", 400_000), "[1,1,1,1,1,1,1,1,1,1]"
	return map[string]string{
		"nested loops":         withTemplate(`join("", [for a in range(1000) : join("", [for b in range(1000) : join("", [for c in range(1000) : "x"])])])`),
		"split":                withTemplate(`length(split("a", ` + letters(7) + `))`),
		"replace":              withTemplate("strlen(" + letters(10) + ")"),
		"doubling variables":   hclProcess(doubling + "]"),
		"copied variable":      hclProcess(`env = [{name = "V", value = "${` + letters(5) + `}"}` + numbered(15000, `, {name = "V#", value = "${env.V}"}`) + "]"),
		"many small templates": hclProcess("args = [" + numbered(9000, `"#${length([for a in range(300) : [for b in range(100) : 1]])}",`) + "]"),
		"many sets":            numbered(5000, `statefulset "s#" {`+"\nprocess \"m\" { command = [\"${length([for a in range(300) : [for b in range(100) : #]])}\"] }\n}\n"),
		"many large sets":      filling(mebibyte, `statefulset "s#" {`+"\nreplicas = 10000\nprocess \"m\" { command = [\"${length(peers)}\"] }\n}\n"),
		"doubling texts":       withTemplate(bound(`"ab"`, `"${x}${x}"`, 40, "1")),
		"doubling tuples":      withTemplate(bound("1", "[x, x]", 60, "length(flatten(x))")),
		"doubling types":       withTemplate(bound("1", "true ? null : [x, x]", 60, "x == x")),
		"squared numbers":      withTemplate(bound("1e999", "x * x", 19, "x")),
		"number in a text":     withTemplate(`"1e600000000" % 7`),
		"tonumber":             withTemplate(`tonumber("1e-600000000")`),
		"index":                withTemplate(`members["1e600000000"].name`),
		"long number":          withTemplate(`replace(` + letters(6) + `, "a", "1111") + 1`),
		"format of a number":   withTemplate(`format("%d", "1e600000000")`),
		"format repeats":       withTemplate(`format(replace(` + letters(4) + `, "a", "%[1]s"), ` + letters(6) + `)`),
		"format widths":        withTemplate(`format(replace(` + letters(5) + `, "a", "%9999[1]s"), "x")`),
		"formatlist":           withTemplate(`length(formatlist("%s%s", split("", ` + letters(3) + `), ` + letters(6) + `))`),
		"indent":               withTemplate(`indent(4000000000, "a\nb")`),
		"join":                 withTemplate(`join(` + letters(6) + `, split("", ` + letters(4) + `))`),
		"distinct":             withTemplate(`length(distinct(split(",", join(",", [for a in range(40) : join(",", [for b in range(900) : "${a}x${b}"])]))))`),
		"mixed list":           withTemplate(`join("", flatten([for a in range(50) : [for b in range(500) : [true, "x"]]]))`),
		"conditional":          withTemplate(bound(`flatten([for a in range(50) : [for b in range(500) : [true, "x"]]])`, "", 0, "length(true ? x : [])")),
		"regex":                withTemplate(`regex(replace(` + letters(1) + `, "a", "a{0,1000}") == "" ? "" : "(a{0,1000})*b", ` + letters(6) + `)`),
		"regexreplace":         withTemplate(`regexreplace(` + letters(5) + `, "a*b|a", "")`),
		"regexreplace grows":   withTemplate(`regexreplace(` + letters(4) + `, "a", ` + letters(6) + `)`),
		"regex folds":          withTemplate(`regex("(?i)${replace(` + letters(4) + `, "a", "[b-\\x{1e900}]")}", "")`),
		"jsondecode":           withTemplate(`length(jsondecode("${replace(` + letters(3) + `, "a", "[[[[[[[[[")}\"${` + letters(6) + `}\"${replace(` + letters(3) + `, "a", "]]]]]]]]]")}"))`),
		"jsonencode":           withTemplate(bound(`"\""`, "jsonencode(x)", 40, "1")),
		"trim":                 withTemplate(`trim(replace(` + letters(5) + `, "a", "ééééé"), "${replace(` + letters(5) + `, "a", "ààààà")}é")`),
		"ignored errors":       withTemplate(often("true ? 1 : nosuchfunction(member.nothing)")),
		"printed numbers":      withTemplate(often(`"x${j / 7}"`)),
		"compared numbers":     withTemplate(often("i / 7 == j / 7")),
		"calls":                withTemplate(often(`upper("a")`)),
		"objects":              withTemplate(often("{ a = i }")),
		"splat":                withTemplate(often("members[*].name")),
		"lines of a template":  nativeSet(`processes: [{name: m, command: [x], files: [{path: /tmp/f, content: "${member.name}` + strings.Repeat(`\n`, 250_000) + `"}]}]`),
		"signs of a template":  nativeSet(`processes: [{name: m, command: [x], files: [{path: /tmp/f, content: "${` + strings.Repeat("1+", half) + `1}"}]}]`),
		"wrong variables":      hclProcess("env = {\n" + numbered(20000, "V# = \"${env.W#}\"\n") + "}"),

		"constant loops":   hclSet("replicas = " + strings.Repeat("[for a in "+ten+" : ", 12) + "1" + strings.Repeat("]", 12)),
		"constant number":  hclSet("replicas = 1e600000000"),
		"constant digits":  hclSet("replicas = " + strings.Repeat("1", mebibyte)),
		"negations":        hclSet("replicas = " + strings.Repeat("!", 300_000) + "true"),
		"sums":             hclSet("replicas = " + strings.Repeat("1+", 150_000) + "1"),
		"conditions":       hclSet("replicas = " + strings.Repeat("a?1:", 90_000) + "1"),
		"directives":       hclSet(`service = "` + strings.Repeat("%{for k,v in a}", 40_000) + `"`),
		"commas":           hclSet("replicas = " + strings.Repeat(",", mebibyte)),
		"line ends":        hclSet("service = <<E\n" + strings.Repeat("\n", 390_000) + "E"),
		"syntax errors":    hclSet(filling(half, "a b = c\n")),
		"unknown fields":   hclSet(filling(mebibyte, "replicas# = 1\n")),
		"empty processes":  hclSet("processes = [" + strings.Repeat("{},", 130_000) + "]"),
		"long name":        hclSet(`process "` + big + `" { args = [` + strings.Repeat("1,", 150_000) + "] }"),
		"copied Program":   `program "p" {` + "\ncommand = [\"" + big[:100_000] + "\"]\n}\n" + hclSet(numbered(499, "process \"m#\" { image = \"p\" }\n")),
		"Program for many": `program "p" {` + "\ncommand = [\"x\"]\nfile \"/tmp/f\" { content = \"" + big + "\" }\n}\n" + filling(half, "statefulset \"s#\" {\nprocess \"m\" { image = \"p\" }\n}\n"),
		"volumes":          hclSet(numbered(10000, "volume \"v#\" { mount_path = \"/v#\" }\n") + numbered(10000, "process \"m#\" { command = [\"x\"] }\n")),

		"copied input":       `variable "v" { default = "` + big + "\" }\n" + hclProcess("args = ["+strings.Repeat("var.v, ", 50_000)+"]"),
		"input in templates": `variable "v" { default = "` + big + "\" }\n" + hclProcess("args = ["+strings.Repeat(`"${member.name}${var.v}", `, 20_000)+"]"),
		"input as a list":    "variable \"v\" { default = [for a in range(200) : range(200)] }\n" + hclProcess("args = concat("+strings.Repeat("flatten(var.v), ", 1000)+"[])"),
		"costly default":     `variable "v" { default = ` + bound("1", "[x, x]", 60, "x") + " }\n",
		"looping file":       hclSet("replicas = " + often(`true ? 1 : file("missing")`)),
		"undeclared inputs":  numbered(15000, "variable \"v#\" { default = 1 }\n") + hclProcess("args = ["+numbered(15000, "var.w#, ")+"]"),

		"aliases of a text":  nativeSet("processes: [{name: m, command: [&a " + big[:100_000] + strings.Repeat(", *a", 150_000) + "]}]"),
		"aliases of lists":   "a: &a [x, x]\nb: &b [" + strings.Repeat("*a, ", 300) + "]\nc: &c [" + strings.Repeat("*b, ", 300) + "]\nd: [" + strings.Repeat("*c, ", 300) + "]\n",
		"long key":           "? " + big + "\n: [" + strings.Repeat("x,", 190_000) + "]\n",
		"many keys":          nativeSet(filling(mebibyte, "k#: 1, ")),
		"many empty keys":    "{" + strings.Repeat("a,", half) + "}",
		"many items":         strings.Repeat("-\n", 290_000),
		"broken documents":   filling(mebibyte, "---\n[\n"),
		"empty documents":    filling(mebibyte, "---\n"),
		"copied ConfigMap":   configMap("c", "k: "+big) + manifest("a", container("env: ["+filling(half, "{name: V#, valueFrom: {configMapKeyRef: {name: c, key: k}}}, ")+"]")),
		"ConfigMap for many": configMap("c", "k: "+big[:100_000]) + filling(900_000, manifest("s#", container("envFrom: [{configMapRef: {name: c}}]"))),
		"envFrom":            configMap("c", numbered(30000, "K#: x, ")) + manifest("a", container("envFrom: ["+numbered(9000, "{prefix: P#, configMapRef: {name: c}}, ")+"]")),
		"expanded variable":  configMap("c", "K: "+big) + manifest("a", container(`envFrom: [{configMapRef: {name: c}}], env: [{name: K, value: "`+strings.Repeat("$(K)", 100_000)+`"}]`)),
		"missing keys":       configMap("c", numbered(30000, "KEY#: x, ")) + manifest("a", container("env: ["+numbered(8000, "{name: V#, valueFrom: {configMapKeyRef: {name: c, key: KEX#}}}, ")+"]")),
		"missing ConfigMaps": numbered(6000, configMap("map#", "")) + manifest("a", container("envFrom: ["+numbered(15000, "{configMapRef: {name: mab#}}, ")+"]")),
		"ports":              manifest("a", container("ports: ["+numbered(40000, "{containerPort: 1#}, ")+"]")),
		"pod volumes":        manifest("a", container("volumeMounts: ["+numbered(12000, "{name: v#, mountPath: /v#}, ")+"]")+", volumes: ["+numbered(12000, "{name: v#, downwardAPI: {}}, ")+"]"),
		"budgets":            numbered(2000, manifest("s#", container(""))) + filling(half, "---\n{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: b#}, spec: {minAvailable: 1, selector: {}}}\n"),
	}
}

// largeDefinitions are valid, and must be accepted however large they are.
func largeDefinitions() map[string]string {
	service := "---\n{apiVersion: v1, kind: Service, metadata: {name: to-s#}, spec: {clusterIP: None, selector: {app: s#}}}\n"
	peers := `process "m" { command = ["x", "${member.name}", "${join(",", [for m in peers : "${m.name}:${m.ordinal}"])}"] }`
	return map[string]string{
		"sets":               numbered(10000, "statefulset \"s#\" {\nreplicas = 0\nprocess \"m\" { command = [\"x\", \"${member.name}\", \"${member.ip}:#\"] }\n}\n"),
		"services":           numbered(20000, "service \"s#\" {}\n"),
		"sets with services": numbered(2400, manifest("s#", container(""))+service),
		"members":            hclSet("replicas = 10000\n" + peers),
		"loops":              withTemplate(`join(",", [for a in range(300) : join("", [for b in range(300) : "x"])])`),
		"variables":          hclProcess("env = {\n" + numbered(10000, "V# = \"${member.name}\"\n") + "}"),
		"labels":             nativeSet("processes: [{name: m, command: [x]}], placement: {nodeSelector: {" + numbered(20000, "k#: v, ") + "}}"),
		"heredoc":            hclProcess("file \"/tmp/f\" {\ncontent = <<E\n${member.name}\n" + numbered(5000, "setting_# = a value of some length\n") + "E\n}"),
		"dashboard": configMap("c", `k: "`+numbered(15000, `a: ${DS} $x #\n`)+`"`) +
			manifest("a", container("volumeMounts: [{name: v, mountPath: /v}]")+", volumes: [{name: v, configMap: {name: c}}]"),
	}
}

// costlyRequests are bodies for POST /v1/apply that supctl would not send.
func costlyRequests() map[string]string {
	set := func(name, spec string) string {
		return `{"statefulSet":{"metadata":{"name":"` + name + `"},"spec":{` + spec + `}}}`
	}
	items := func(list string) string { return `{"items":[` + strings.TrimSuffix(list, ",") + `]}` }
	content := func(text string) string {
		return `"processes":[{"name":"m","command":["x"],"files":[{"path":"/tmp/f","content":` + strconv.Quote(text) + `}]}]`
	}
	big := strings.Repeat("x", 400_000)
	return map[string]string{
		"template":         items(set("a", content(`${length(split("a", `+letters(7)+`))}`))),
		"many sets":        items(numbered(4000, set("s#", content("${length([for a in range(300) : [for b in range(100) : #]])}"))+",")),
		"many large sets":  items(numbered(4000, set("s#", `"replicas":10000,`+content("x"))+",")),
		"empty processes":  items(set("a", `"processes":[`+strings.Repeat("{},", 330_000)+`{}]`)),
		"fewer processes":  items(set("a", `"processes":[`+strings.Repeat("{},", 69_000)+`{}]`)),
		"wrong variables":  items(set("a", `"processes":[{"name":"m","env":[`+strings.Repeat("{},", 69_000)+`{}]}]`)),
		"long hook name":   items(set("a", `"processes":[{"name":"m","hooks":{"`+big+`":{"command":[`+strings.Repeat(`"\u0000",`, 60_000)+`""]}}}]`)),
		"many hooks":       items(set("a", `"processes":[{"name":"m","hooks":{`+numbered(80_000, `"h#":{},`)+`"h":{}}}]`)),
		"built-in Program": items(numbered(4900, set("s#", `"processes":[{"name":"m","image":"postgres"}]`)+",")),
		"Program for many": items(`{"program":{"metadata":{"name":"p"},"spec":{"command":["x"],"files":[{"path":"/tmp/f","content":"` + big + `"}]}}},` +
			numbered(4000, set("s#", `"processes":[{"name":"m","image":"p"}]`)+",")),
	}
}
