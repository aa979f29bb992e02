package spec

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
)

// accessRule has the parts of a line of pg_hba.conf that decide whether it suits the set.
type accessRule struct{ connection, method string }

var (
	connectionTypes = []string{"host", "hostssl", "hostnossl", "hostgssenc", "hostnogssenc"}
	accessMethods   = []string{"scram-sha-256", "md5", "password", "cert", "reject", "trust", "gss", "ident", "ldap", "oauth", "pam", "radius"}

	// accessField matches a field, which is a list if it has commas. Spaces may follow a comma.
	accessField = regexp.MustCompile(`^[ \t]*((?:"[^"]*"|,[ \t]*|[^ \t"#])+)`)
	quotedText  = regexp.MustCompile(`"[^"]*"`)
	// hostPattern matches a host name, a suffix of host names, and the keywords such as all.
	hostPattern = regexp.MustCompile(`^[A-Za-z0-9._-]*[A-Za-z][A-Za-z0-9._-]*$`)
)

// parseAccessRule checks the form of a rule. Only the server can check a method's options.
func parseAccessRule(text string) (accessRule, error) {
	fields, err := splitAccessRule(text)
	switch {
	case err != nil:
		return accessRule{}, err
	case len(fields) > 0 && fields[0] == "local":
		return accessRule{}, errors.New("access rules apply only to network clients, so a local rule is not allowed. Remove it")
	case len(fields) > 0 && !slices.Contains(connectionTypes, fields[0]):
		return accessRule{}, invalidField("connection type", fields[0], connectionTypes)
	case len(fields) < 5:
		return accessRule{}, errors.New("expected TYPE DATABASE USER ADDRESS METHOD, such as: hostssl shop app 10.0.0.0/24 scram-sha-256")
	case namesFile(fields[1]) || namesFile(fields[2]):
		return accessRule{}, errors.New("a name that begins with @ refers to a file, which a member may lack. List the names, or put the name in double quotes")
	}

	rest, err := skipAddress(fields[3:])
	if err != nil {
		return accessRule{}, err
	}
	if !slices.Contains(accessMethods, rest[0]) {
		return accessRule{}, invalidField("authentication method", rest[0], accessMethods)
	}
	for _, option := range rest[1:] {
		if !strings.Contains(option, "=") {
			return accessRule{}, errors.New("only options of the form NAME=VALUE can follow the authentication method")
		}
	}
	return accessRule{connection: fields[0], method: rest[0]}, nil
}

// splitAccessRule returns the fields before a comment, with their quotes.
func splitAccessRule(text string) (fields []string, _ error) {
	if strings.HasSuffix(strings.TrimSpace(text), `\`) {
		return nil, errors.New("a rule cannot end with a backslash, which would join it to the next rule")
	}

	for match := accessField.FindStringSubmatch(text); match != nil; match = accessField.FindStringSubmatch(text) {
		fields = append(fields, match[1])
		text = text[len(match[0]):]
	}
	if strings.HasPrefix(strings.TrimSpace(text), `"`) {
		return nil, errors.New("the rule lacks a closing double quote")
	}
	return fields, nil
}

func namesFile(field string) bool {
	items := strings.Split(quotedText.ReplaceAllString(field, `""`), ",")
	return slices.ContainsFunc(items, func(item string) bool { return strings.HasPrefix(strings.TrimSpace(item), "@") })
}

// skipAddress takes at least two fields, and returns those after the address and its mask.
func skipAddress(fields []string) ([]string, error) {
	address := strings.Trim(fields[0], `"`)
	if _, err := netip.ParsePrefix(address); err == nil || hostPattern.MatchString(address) {
		return fields[1:], nil
	}

	ip, err := netip.ParseAddr(address)
	if err != nil {
		return nil, fmt.Errorf("%q is not a valid address (expected a network such as 10.0.0.0/24, a host name, or all)", address)
	}
	if mask, err := netip.ParseAddr(fields[1]); err != nil || mask.Is4() != ip.Is4() || len(fields) < 3 {
		return nil, fmt.Errorf("the address %s needs a prefix length. For that one host, write %[1]s/%d", ip, ip.BitLen())
	}
	return fields[2:], nil
}

func invalidField(what, got string, allowed []string) error {
	return fmt.Errorf("invalid %s %q (valid values: %s)%s", what, got, strings.Join(allowed, ", "), DidYouMean(got, allowed))
}
