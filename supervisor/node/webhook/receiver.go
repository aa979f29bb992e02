package webhook

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"supd/supervisor/api"
	"supd/supervisor/core/alert"
	"supd/supervisor/spec"
)

// The limits of one request. More of an answer is read than shown, so that no secret is cut before it is hidden.
const (
	requestTimeout = 10 * time.Second
	maxRead        = 64 << 10
	maxShown       = 1000
)

// Receiver is the destination of a webhook. None of its errors and answers contains a value of the secret.
type Receiver struct {
	url, heartbeatURL string
	authorization     string
	ca                []byte
	// secrets are the strings that no output may contain, the longest first.
	secrets []string
}

// NewReceiver checks the values of a webhook's secret.
func NewReceiver(values api.SecretValues) (*Receiver, error) {
	text := func(key string) string {
		return strings.TrimSpace(strings.TrimPrefix(string(values[key].Value), "\ufeff")) // editors on Windows add the byte-order mark
	}
	r := &Receiver{
		url: text(spec.WebhookURLKey), heartbeatURL: text(spec.WebhookHeartbeatKey),
		authorization: text(spec.WebhookAuthorizationKey), ca: []byte(text(spec.WebhookCAKey)),
	}

	switch {
	case !isHTTP(r.url):
		return nil, errors.New("the secret's key url is not a URL that begins with https:// or http://")
	case strings.ContainsFunc(r.authorization, unicode.IsControl):
		return nil, errors.New("the secret's key authorization must be one line, such as Bearer TOKEN")
	case len(r.ca) > 0 && !x509.NewCertPool().AppendCertsFromPEM(r.ca):
		return nil, errors.New("the secret's key ca contains no certificate in PEM format")
	}

	r.secrets = slices.Concat(piecesOf(r.url), piecesOf(r.heartbeatURL), piecesOf(r.authorization))
	slices.SortFunc(r.secrets, func(a, b string) int { return len(b) - len(a) })
	return r, nil
}

func isHTTP(text string) bool {
	u, err := url.Parse(text)
	return err == nil && (u.Scheme == "https" || u.Scheme == "http") && u.Hostname() != ""
}

// piecesOf returns a value and its components, because an answer may quote only the path, or escape each slash.
func piecesOf(value string) []string {
	const shortest = 4 // anything shorter is no secret, and occurs in every text

	isSeparator := func(r rune) bool { return strings.ContainsRune("/?&=:@#[] ", r) }
	pieces := append(strings.FieldsFunc(value, isSeparator), value)
	if u, err := url.Parse(value); err == nil && u.User != nil { // Go sends these credentials as a header
		password, _ := u.User.Password()
		pieces = append(pieces, base64.StdEncoding.EncodeToString([]byte(u.User.Username()+":"+password)))
	}
	for _, piece := range pieces {
		if decoded, err := url.PathUnescape(piece); err == nil {
			pieces = append(pieces, decoded, url.QueryEscape(decoded))
		}
	}
	return slices.DeleteFunc(pieces, func(piece string) bool { return len(piece) < shortest || piece == "http" || piece == "https" })
}

// shown returns the beginning of a text from outside, without the secret's values.
func (r *Receiver) shown(text string) string {
	var pairs []string
	for _, secret := range r.secrets {
		pairs = append(pairs, secret, "(hidden)")
	}
	text = strings.NewReplacer(pairs...).Replace(spec.Plain(text))
	return strings.TrimSpace(strings.ToValidUTF8(text[:min(len(text), maxShown)], ""))
}

// statusError is an answer other than a success.
type statusError struct {
	code       int
	retryAfter time.Duration
}

func (e *statusError) Error() string {
	if e.code/100 == 3 {
		return "the receiver answered " + statusText(e.code) + ", and supd follows no redirects. Store the final URL in the secret"
	}
	return "the receiver answered " + statusText(e.code)
}

// rejectsContent reports whether another message might be accepted.
func (e *statusError) rejectsContent() bool {
	isBusy := e.code == http.StatusTooManyRequests || e.code == http.StatusRequestTimeout
	return e.code/100 == 4 && !isBusy
}

// statusText does not use the receiver's own words, which may quote the URL.
func statusText(code int) string {
	return strings.TrimSpace(strconv.Itoa(code) + " " + http.StatusText(code))
}

// checkStatus returns a *statusError unless the answer is a success. It does not wait for the body.
func checkStatus(response *http.Response) error {
	if response.StatusCode/100 == 2 {
		return nil
	}

	err := &statusError{code: response.StatusCode}
	wait := response.Header.Get("Retry-After")
	if seconds, notNumber := strconv.ParseUint(wait, 10, 31); notNumber == nil {
		err.retryAfter = time.Duration(seconds) * time.Second
	} else if date, notDate := http.ParseTime(wait); notDate == nil {
		err.retryAfter = time.Until(date)
	}
	return err
}

// testHeartbeatTimeout keeps a test within the time that released clients wait for it.
const testHeartbeatTimeout = 3 * time.Second

// Test sends a message and a heartbeat, and returns the answers, whatever their status.
func (r *Receiver) Test(ctx context.Context, m api.WebhookMessage, format string) (answer api.WebhookAnswer, _ error) {
	if err := r.post(ctx, m, format, r.readInto(&answer)); err != nil || r.heartbeatURL == "" {
		return answer, err
	}

	ctx, cancel := context.WithTimeout(ctx, testHeartbeatTimeout)
	defer cancel()
	var heartbeat api.WebhookAnswer
	if err := r.heartbeat(ctx, r.readInto(&heartbeat)); err != nil {
		heartbeat.Body = err.Error()
		if ctx.Err() != nil {
			heartbeat.Body = "no answer within " + testHeartbeatTimeout.String()
		}
	}
	answer.Heartbeat = strings.TrimSpace(heartbeat.Status + "\n" + heartbeat.Body)
	return answer, nil
}

func (r *Receiver) readInto(answer *api.WebhookAnswer) func(*http.Response) error {
	return func(response *http.Response) error {
		body, err := io.ReadAll(io.LimitReader(response.Body, maxRead))
		*answer = api.WebhookAnswer{Status: statusText(response.StatusCode), Accepted: checkStatus(response) == nil, Body: r.shown(string(body))}
		if err != nil { // the text may end within a secret
			answer.Body = "(the answer is incomplete: " + r.describe(err).Error() + ")"
		}
		return nil
	}
}

func (r *Receiver) post(ctx context.Context, m api.WebhookMessage, format string, read func(*http.Response) error) error {
	contentType, body := alert.Render(m, format)
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, r.url, bytes.NewReader(body))
	if err != nil {
		return r.describe(err)
	}

	request.Header.Set("Content-Type", contentType)
	if r.authorization != "" {
		request.Header.Set("Authorization", r.authorization)
	}
	return r.do(request, read)
}

// heartbeat sends no authorization, because its URL usually belongs to another service.
func (r *Receiver) heartbeat(ctx context.Context, read func(*http.Response) error) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, r.heartbeatURL, nil)
	if err != nil || !isHTTP(r.heartbeatURL) {
		return errors.New("the secret's key heartbeat-url is not a URL that begins with https:// or http://")
	}
	return r.do(request, read)
}

func (r *Receiver) do(request *http.Request, read func(*http.Response) error) error {
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true, MaxResponseHeaderBytes: maxRead}
	defer transport.CloseIdleConnections() // also ends a connection attempt that has outlived the request
	if len(r.ca) > 0 {
		roots, err := x509.SystemCertPool()
		if err != nil {
			return fmt.Errorf("cannot load the host's certificate authorities: %w", err)
		}
		roots.AppendCertsFromPEM(r.ca)
		transport.TLSClientConfig = &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
	}

	client := http.Client{
		Transport: transport, Timeout: requestTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	request.Header.Set("User-Agent", "supd")
	response, err := client.Do(request)
	if err != nil {
		return r.describe(err)
	}
	defer response.Body.Close()
	return read(response)
}

// describe returns the cause of a failed request without the URL and the addresses that Go's errors contain.
func (r *Receiver) describe(err error) error {
	if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() {
		return fmt.Errorf("the receiver did not answer within %s", requestTimeout)
	}
	if _, ok := errors.AsType[*net.DNSError](err); ok {
		return errors.New("the name of the receiver or of the proxy cannot be resolved")
	}
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return errors.New("the receiver's certificate is from an unknown authority. Store the authority's certificate in the secret's key ca")
	}
	if _, ok := errors.AsType[x509.HostnameError](err); ok {
		return errors.New("the receiver's certificate is not valid for the host in the URL")
	}

	subject := "the request failed"
	if wrapper, ok := errors.AsType[*url.Error](err); ok {
		err = wrapper.Err
	}
	for operation, ok := errors.AsType[*net.OpError](err); ok; operation, ok = errors.AsType[*net.OpError](err) {
		if err = operation.Err; operation.Op == "proxyconnect" {
			subject = "the connection to the proxy failed"
		}
	}
	return errors.New(subject + ": " + cmp.Or(r.shown(err.Error()), "unknown error"))
}
