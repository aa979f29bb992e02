package pki

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
)

// TokenKind is what a token is for.
type TokenKind string

// The kinds of tokens.
const (
	JoinToken TokenKind = "join" // admits a node to the cluster
	AuthToken TokenKind = "auth" // authenticates an account
)

// Token is a parsed token. It holds the hash of the secret, never the secret.
type Token struct {
	Kind TokenKind
	Pin  string // identifies the CA (see PinOf)
	ID   string // public identifier
	Hash string // hexadecimal SHA-256 of its secret
	at   string // see Addresses
}

// Addresses returns the API addresses that WithAddresses added to a join token.
func (t Token) Addresses() []string {
	return strings.FieldsFunc(t.at, func(r rune) bool { return r == ',' })
}

// Sizes of a token's parts in bytes, written as hexadecimal digits.
const (
	pinBytes    = 16
	idBytes     = 6
	secretBytes = 32
)

// NewToken generates a token. text is for its holder and cannot be recovered later. t is what the cluster stores.
func NewToken(kind TokenKind, pin string) (text string, t Token, err error) {
	var r [idBytes + secretBytes]byte
	_, _ = rand.Read(r[:]) // it never fails
	text = fmt.Sprintf("supd-%s-v1.%s.%x.%x", kind, pin, r[:idBytes], r[idBytes:])
	t, err = ParseToken(text)
	return text, t, err
}

// prefixV2 begins a join token that carries addresses. They come before the secret, so that a truncated token is still
// detected by the secret's length.
const prefixV2 = "supd-join-v2"

// WithAddresses adds the addresses of the cluster's API to a join token, so that a new node needs nothing else.
func WithAddresses(token string, addrs []string) string {
	f := strings.Split(token, ".")
	if len(f) != 4 || f[0] != "supd-join-v1" || len(addrs) == 0 {
		return token
	}
	at := base64.RawURLEncoding.EncodeToString([]byte(strings.Join(addrs, ",")))
	return strings.Join([]string{prefixV2, f[1], f[2], at, f[3]}, ".")
}

// WithoutAddresses returns the token in the v1 form that the cluster accepts.
func WithoutAddresses(text string) string {
	f := strings.Split(strings.TrimSpace(text), ".")
	if len(f) != 5 || f[0] != prefixV2 {
		return strings.TrimSpace(text)
	}
	return strings.Join([]string{"supd-join-v1", f[1], f[2], f[4]}, ".")
}

// ParseToken parses a token. Its errors do not reveal any of the text.
func ParseToken(text string) (Token, error) {
	f := strings.Split(strings.TrimSpace(text), ".")
	if len(f) == 5 && f[0] == prefixV2 {
		t, err := ParseToken(WithoutAddresses(text))
		at, aerr := base64.RawURLEncoding.DecodeString(f[3])
		if err == nil && (aerr != nil || len(at) == 0) {
			err = errors.New("invalid token: part 4 does not contain valid addresses. Check that you copied the whole token")
		}
		t.at = string(at)
		return t, err
	}

	if len(f) != 4 {
		return Token{}, fmt.Errorf("invalid token: expected 4 dot-separated parts "+
			"(supd-join-v1.PIN.ID.SECRET or supd-auth-v1.PIN.ID.SECRET), but found %d", len(f))
	}
	t := Token{Pin: f[1], ID: f[2]}
	switch f[0] {
	case "supd-join-v1":
		t.Kind = JoinToken
	case "supd-auth-v1":
		t.Kind = AuthToken
	default:
		return Token{}, fmt.Errorf("invalid token: expected the prefix supd-join-v1 or supd-auth-v1")
	}

	for i, n := range []int{1: pinBytes, 2: idBytes, 3: secretBytes} {
		if n > 0 && !lowerHex(f[i], n) {
			return Token{}, fmt.Errorf("invalid token: part %d must be %d hexadecimal digits. Check that you copied the whole token", i+1, 2*n)
		}
	}
	sum := sha256.Sum256([]byte(f[3]))
	t.Hash = hex.EncodeToString(sum[:])
	return t, nil
}

// Matches reports, in constant time, whether the token's secret has this hash.
func (t Token) Matches(hash string) bool {
	return t.Hash != "" && subtle.ConstantTimeCompare([]byte(t.Hash), []byte(hash)) == 1
}

// lowerHex reports whether s is n bytes in lower-case hexadecimal.
func lowerHex(s string, n int) bool {
	return len(s) == 2*n && strings.Trim(s, "0123456789abcdef") == ""
}
