package server

import (
	"maps"
	"math"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"supd/supervisor/api"
	"supd/supervisor/client"
	"supd/supervisor/spec"
)

// Limits restrict the load that callers may put on one daemon. Nodes are exempt, as are root and the daemon's own user on
// the socket, so a flood neither delays a heartbeat nor locks the operator out.
type Limits struct {
	// Rate is how many requests per second each account, local user or anonymous address may make, with bursts of five
	// seconds' worth. Default 500.
	Rate int
	// Streams is how many log streams, watches and exec sessions each caller may have open. The total is ten times that.
	// Default 100.
	Streams int
	// Connections is how many TCP connections may be open, at most a quarter of them from one address. The socket has the
	// same limit, counted by user. Default 1000.
	Connections int
}

func (l *Limits) setDefaults() {
	for _, d := range []struct {
		of    *int
		value int
	}{{&l.Rate, 500}, {&l.Streams, 100}, {&l.Connections, 1000}} {
		if *d.of <= 0 {
			*d.of = d.value
		}
	}
}

// The burst and the rate per second of attempts with invalid credentials that one address may make before it must wait.
// Valid credentials are never delayed.
const (
	failureBurst = 20
	failureRate  = 1
)

// maxBuckets limits the number of callers that are tracked.
const maxBuckets = 10_000

// buckets are token buckets by key. A full bucket equals a new one, so it may be forgotten.
type buckets struct {
	rate, burst float64

	mu sync.Mutex
	by map[string]*bucket // guarded by mu
}

type bucket struct {
	left float64
	at   time.Time
}

func newBuckets(rate, burst float64) *buckets {
	return &buckets{rate: rate, burst: burst, by: map[string]*bucket{}}
}

// take removes one token from key's bucket. If the bucket is empty, wait is the time until the next token.
func (bs *buckets) take(key string, now time.Time) (ok bool, wait time.Duration) {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	b := bs.by[key]
	if b == nil {
		if len(bs.by) >= maxBuckets {
			bs.forgetLocked(now)
		}
		b = &bucket{left: bs.burst, at: now}
		bs.by[key] = b
	}
	b.left, b.at = bs.level(b, now), now
	if b.left < 1 {
		return false, time.Duration((1 - b.left) / bs.rate * float64(time.Second))
	}
	b.left--
	return true, 0
}

// level is how full a bucket is now. A clock that was set back fills nothing.
func (bs *buckets) level(b *bucket, now time.Time) float64 {
	passed := max(0, now.Sub(b.at).Seconds())
	return math.Min(bs.burst, b.left+passed*bs.rate)
}

// forgetLocked drops the full buckets, or all if none is full: a flood of keys must not grow the map without bound.
func (bs *buckets) forgetLocked(now time.Time) {
	maps.DeleteFunc(bs.by, func(_ string, b *bucket) bool { return bs.level(b, now) >= bs.burst })
	if len(bs.by) >= maxBuckets {
		clear(bs.by)
	}
}

// limitKey returns the account, local user or address that a request is counted for.
func limitKey(r *http.Request, c Caller) string {
	switch {
	case c.Account != "":
		return "account:" + c.Account
	case onSocket(r):
		return c.Who
	}
	return "tcp:" + remoteHost(r)
}

// unlimited reports whether the caller is exempt from Limits.
func (c Caller) unlimited() bool { return c.Node != "" || c.local }

// checkRate rejects a caller that exceeds the rate limit. A forwarded request was counted by the node that received it.
func (s *Server) checkRate(r *http.Request, c Caller) *spec.Error {
	if c.unlimited() || (c.peer != "" && c.worker == "") {
		return nil
	}
	ok, wait := s.rates.take(limitKey(r, c), time.Now())
	if ok {
		return nil
	}
	s.counts.refusedRate.Add(1)
	return tooMany(wait, "%s exceeded the rate limit of %d requests per second. Wait and try again", c.Who, s.opts.Limits.Rate)
}

// refuseCredentials counts and logs bad credentials. It returns why, or "too many attempts" once the address has used
// up its allowance.
func (s *Server) refuseCredentials(r *http.Request, c Caller, why *spec.Error) *spec.Error {
	s.counts.refusedUnknown.Add(1)
	from := limitKey(r, c)
	now := time.Now()
	if ok, _ := s.logLimit.take(from, now); ok {
		s.log.Warn("request refused", "from", from, "who", c.Who, "path", pathForLog(r.URL.Path), "err", why.Message)
	}
	if ok, wait := s.failures.take(from, now); !ok {
		return tooMany(wait, "too many failed authentication attempts from %s. Wait and try again. Last error: %s", from, why.Message)
	}
	return why
}

// tokenText matches a token, which a user may have pasted where it does not belong.
var tokenText = regexp.MustCompile(`(?i)supd-(join|auth)-v[0-9]+[^/]*`)

// holdsToken is tokenText.MatchString with a fast path for ordinary text.
func holdsToken(text string) bool {
	return strings.Count(text, "-") >= 2 && tokenText.MatchString(text)
}

// pathForLog limits what an anonymous caller can put into a log, and keeps tokens out of it.
func pathForLog(path string) string {
	path = tokenText.ReplaceAllString(path, "(hidden)")
	if len(path) > 100 {
		path = path[:100] + "..."
	}
	return strconv.QuoteToASCII(path)
}

// tooMany returns a temporary rejection. wait goes into Retry-After.
func tooMany(wait time.Duration, format string, args ...any) *spec.Error {
	e := refused(api.ReasonTooMany, format, args...)
	e.Details = []string{client.RetryAfter + strconv.Itoa(int(math.Ceil(max(wait, time.Second).Seconds())))}
	return e
}

// retryAfter returns the value of the Retry-After header.
func retryAfter(e *spec.Error) string {
	for _, d := range e.Details {
		if n, ok := strings.CutPrefix(d, client.RetryAfter); ok {
			return n
		}
	}
	return "1"
}

// streams counts open streams, per caller and in total.
type streams struct {
	each, all int

	mu    sync.Mutex
	by    map[string]int // guarded by mu
	total int            // guarded by mu
}

// enter counts one more stream, if the limits allow it. Call leave when the stream ends.
func (ss *streams) enter(key string) (leave func(), ok bool) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	if ss.by[key] >= ss.each || ss.total >= ss.all {
		return nil, false
	}
	ss.by[key]++
	ss.total++
	return func() {
		ss.mu.Lock()
		defer ss.mu.Unlock()
		ss.total--
		if ss.by[key]--; ss.by[key] == 0 {
			delete(ss.by, key)
		}
	}, true
}

// isStream reports whether a request stays open for as long as its caller likes.
func isStream(rt Route, r *http.Request) bool {
	betweenNodes := rt.Pattern == copyPath || rt.Pattern == connectionsPath || rt.Pattern == imageBlobPath
	return flag(r, "watch") || strings.HasSuffix(rt.Pattern, "/logs") || strings.HasSuffix(rt.Pattern, "/exec") || betweenNodes
}
