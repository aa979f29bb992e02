package mariadb

import (
	"fmt"
	"strings"
	"testing"

	"supd/supervisor/programs/dbmanager/settings"
)

func TestHelpTextHasOptionsAndValues(t *testing.T) {
	t.Parallel()
	help := parseHelp(`  -C, --character-set-server=name 
                      (Defaults to on; use --skip-other to disable.)
  --plugin-load-add=name 

and boolean options {FALSE|TRUE}  Value (after reading options)
--------------------------------- -------------
ft-boolean-syntax                 + -><()
init-connect                      
long-query-time                   1e-06
slow-query-log                    TRUE
wsrep-OSU-method                  TOI

To see what variables a running server is using, type
`)
	expect(t, "values", fmt.Sprint(help.values),
		"map[ft_boolean_syntax:+ -><() init_connect: long_query_time:0.000001 slow_query_log:ON wsrep_osu_method:TOI]")
	expect(t, "options", fmt.Sprint(len(help.options), help.options["character_set_server"], help.options["plugin_load_add"]), "7 true true")
	expect(t, "no output", len(parseHelp("").values), 0)
}

func TestComplaintsIncludeReplacedValues(t *testing.T) {
	t.Parallel()
	got := complaints(`2026-01-02  6:25:57 0 [Warning] Could not increase number of max_open_files to more than 20000 (request: 32184)
2026-01-02  6:25:57 0 [Warning] Buffered warning: option 'max_connections': unsigned value 0 adjusted to 10
2026-01-02  6:25:57 0 [ERROR] /usr/sbin/mariadbd: unknown variable 'foo=1'
2026-01-02  6:25:57 0 [Note] Plugin 'FEEDBACK' is disabled.
mariadbd: Character set 'foo' is not a compiled character set
mariadbd: Character set 'foo' is not a compiled character set
`, true)
	expect(t, "complaints", strings.Join(got, "|"),
		"option 'max_connections': unsigned value 0 adjusted to 10|unknown variable 'foo=1'|Character set 'foo' is not a compiled character set")
	expect(t, "a successful run", len(complaints("Warning: Memory not freed: 2232\n", false)), 0)
}

func TestSettingsStayText(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ kind, value, want string }{
		{"BIGINT UNSIGNED", "67108864", "67108864"},
		{"DOUBLE", "0.5", "0.5"},
		{"INT", "1; DROP DATABASE a", "'1; DROP DATABASE a'"},
		{"VARCHAR", "5", "'5'"},
		{"VARCHAR", `a'\`, `'a''\\'`},
		{"VARCHAR", noValue, "DEFAULT"},
	} {
		expect(t, c.value, assignment(row{"name": "A", "type": c.kind}, c.value), "SET GLOBAL `A` = "+c.want)
	}

	options := optionsFor(normalizeSettings(settings.Values{"Slow-Query-Log": "true", "init_slave": "SET a = 'b' # c"}))
	expect(t, "options", strings.Join(options, "|"), "--init_slave=SET a = 'b' # c|--slow_query_log=ON")
}
