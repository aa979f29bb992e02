package redact

import (
	"strings"
	"testing"
)

func TestApply(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x ", 100)
	for _, c := range []struct{ name, value, message, want string }{
		{"plain", "s3cret", "GET /health?token=s3cret: refused", "GET /health?token=$V: refused"},
		{"inside a word", "s3cret", "mysql -ps3cret failed", "mysql -p$V failed"},
		{"another case", "s3cret", "lookup S3CRET failed", "lookup $V failed"},
		{"in a query", "p@ss w/rd", "?t=p%40ss+w%2Frd&x", "?t=$V&x"},
		{"in a path", "p@ss w/rd", "GET /p@ss%20w/rd: refused", "GET /$V: refused"},
		{"before a fragment", "first#second", "GET /?t=first: refused", "GET /?t=$V: refused"},
		{"quoted", `a"b\c d`, `bad "a\"b\\c d"`, `bad "$V"`},
		{"in JSON", "a<b>c&d", `{"t":"a\u003cb\u003ec\u0026d"}`, `{"t":"$V"}`},
		{"in a shell", "it's-me", `+ echo 'it'\''s-me'`, `+ echo '$V'`},
		{"in base64", "user:hunter", "Basic dXNlcjpodW50ZXI=", "Basic $V="},
		{"with other spaces", "two  words\there", "got two words here", "got $V"},
		{"one of its lines", "first line\nsecond line\n", "bad: second line", "bad: $V"},
		{"the password of a URL", "postgres://app:swordfish@db/app", "password swordfish is wrong", "password $V is wrong"},
		{"the value of an option", "-Xss1m -Dssl.password=swordfish", "bad key swordfish", "bad key $V"},
		{"cut off", "abcdefghijklmnop", "token abcdefg...", "token $V..."},
		{"cut off without a mark", "abcdefghijklmnop", long + "abcdefg", long + "$V"},
		{"a directory above", "/srv/k3y/bin/run", "cannot enter /srv/k3y (mode 0700)", "cannot enter a parent directory of $V (mode 0700)"},
		{"a path beside it", "/srv/k3y/bin/run", "open /srv/k3y/other", "open /srv/k3y/other"},
		{"a short word", "horse", "user horse rides horseback", "user $V rides horseback"},
		{"one digit", "1", "exited with 1 on 10.0.0.1", "exited with 1 on 10.0.0.1"},
		{"a port", "8080", "10.0.0.1:8080: refused", "10.0.0.1:8080: refused"},
		{"a setting", "ERROR", "error: no disk", "error: no disk"},
		{"a word of messages", "readiness", "the readiness probe", "the readiness probe"},
		{"public", "postgres", "no user postgres", "no user postgres"},
	} {
		var r Redactor
		r.SetPublic(func() string { return "user Postgres" })
		r.Set("env", append(Parts(c.value, "$V"), Item{c.value, "$V"}))
		if got := r.Apply(c.message); got != c.want {
			t.Errorf("%s: Apply(%q) with %q = %q, want %q", c.name, c.message, c.value, got, c.want)
		}
	}
}

func TestOverlappingValuesAreFullyHidden(t *testing.T) {
	t.Parallel()
	var r Redactor
	r.Set("env", []Item{{"abcd1234", "$A"}, {"1234wxyz", "$B"}, {"abcd12", "$C"}})
	if got := r.Apply("<abcd1234wxyz> <abcd12>"); got != "<$A> <$C>" {
		t.Errorf("got %q, want <$A> <$C>", got)
	}
}

func TestSetReplacesOnlyItsGroup(t *testing.T) {
	t.Parallel()
	var r Redactor
	r.Set("a", []Item{{"first1", "$A"}})
	r.Set("b", []Item{{"other2", "$B"}})
	r.Apply("builds the index")
	r.Set("a", []Item{{"third3", "$A"}})
	if got := r.Apply("first1 other2 third3"); got != "first1 $B $A" {
		t.Errorf("got %q, want first1 $B $A", got)
	}
}
