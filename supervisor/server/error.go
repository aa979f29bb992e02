package server

import (
	"context"
	"errors"
	"net/http"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/client"
	"supd/supervisor/spec"
)

// httpStatus is the only place that maps a code to an HTTP status. Refusals of access are mapped by their reason.
func httpStatus(e *spec.Error) int {
	if e.Code == spec.CodeRefused {
		switch e.Reason {
		case api.ReasonUnauthenticated, state.NodeForgotten:
			return http.StatusUnauthorized
		case spec.ReasonForbidden:
			return http.StatusForbidden
		case api.ReasonTooMany:
			return http.StatusTooManyRequests
		}
	}

	switch e.Code {
	case spec.CodeInvalid:
		return http.StatusBadRequest
	case spec.CodeNotFound:
		return http.StatusNotFound
	case spec.CodeRefused, spec.CodeConflict:
		return http.StatusConflict
	case spec.CodeNoLeader:
		return http.StatusServiceUnavailable
	case spec.CodeTimeout:
		return http.StatusGatewayTimeout
	case spec.CodeInternal:
		return http.StatusInternalServerError
	}
	return http.StatusInternalServerError
}

// asError converts any error to a *spec.Error. Unrecognized errors get CodeInternal.
func asError(err error) *spec.Error {
	if e, ok := errors.AsType[*spec.Error](err); ok {
		if e.Message != "" && err.Error() != e.Message {
			c := *e
			c.Message = err.Error()
			return &c
		}
		return e
	}
	var tooBig *http.MaxBytesError
	switch {
	case errors.As(err, &tooBig):
		return spec.Errorf(spec.CodeInvalid, "the request is larger than %d bytes", tooBig.Limit)
	case errors.Is(err, context.DeadlineExceeded):
		return spec.Errorf(spec.CodeTimeout, "the request timed out: %v", err)
	}
	return spec.Errorf(spec.CodeInternal, "%v", err)
}

// withReason is spec.Errorf for an error that also has a reason.
func withReason(code spec.Code, reason, format string, args ...any) *spec.Error {
	e := spec.Errorf(code, format, args...)
	e.Reason = reason
	return e
}

// fail sends an error response.
func (s *Server) fail(w http.ResponseWriter, r *http.Request, err error) {
	if ended := accessEnded(r.Context()); ended != nil {
		err = ended
	}
	if errors.Is(err, context.Canceled) && r.Context().Err() != nil {
		return // the client is gone
	}

	e := new(*asError(err))
	e.Message = spec.HintsIn(r.PathValue("ns"), e.Message)
	s.counts.errors.Add(1)
	if e.Code == spec.CodeInternal {
		s.log.Error("request failed", "method", r.Method, "path", pathForLog(r.URL.Path), "err", err)
	}

	w.Header().Set("Content-Type", "application/json")
	switch e.Reason {
	case api.ReasonUnauthenticated:
		w.Header().Set("WWW-Authenticate", "Bearer")
	case api.ReasonTooMany:
		w.Header().Set("Retry-After", retryAfter(e))
	}
	w.WriteHeader(httpStatus(e))
	_, _ = w.Write(client.MarshalError(e)) // fails only if the client has disconnected
}

func noLeader(what string) *spec.Error {
	return withReason(spec.CodeNoLeader, api.ReasonNoLeader, "%s: the cluster has no leader. "+
		"Electing one requires a majority of the voters. Members keep running meanwhile (for details, run supctl cluster status)", what)
}
