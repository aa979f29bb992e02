// Package ui serves the web page of supctl ui. It is an ordinary API client and has no extra permissions.
//
// Goroutines: Run owns the HTTP server and the loop that fetches usage (source.measure). Each open event stream owns
// one watch of the cluster's events. All of them have exited when Run returns.
package ui

import (
	"context"
	"crypto/rand"
	"embed"
	"errors"
	"fmt"
	"html/template"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"supd/supervisor/client"
)

//go:embed static templates
var files embed.FS

// Options configures a Server. All fields are required.
type Options struct {
	// Client determines the page's permissions. It is used concurrently.
	Client *client.Client
	// Listener is on loopback. Run closes it.
	Listener net.Listener
	// Namespace limits the page to one namespace. If it is "", the page shows everything that Client can see.
	Namespace string
	// Announce shows the user a login URL. It is called when Run starts and when a browser needs a new URL.
	Announce func(address string)
	Now      func() time.Time
}

// Server serves the page to browsers that have opened one of its login URLs.
type Server struct {
	opts      Options
	path      string // the secret first segment of every URL path
	session   string // the value of the cookie
	login     loginCode
	source    *source
	templates *template.Template
}

// New creates a Server without starting it.
func New(o Options) *Server {
	return &Server{
		opts: o, path: strings.ToLower(rand.Text()), session: rand.Text(),
		source:    newSource(o),
		templates: template.Must(template.New("").Funcs(templateFuncs(o.Now)).ParseFS(files, "templates/*.html")),
	}
}

// Run serves until ctx is canceled.
func (s *Server) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	var conns sync.WaitGroup
	defer conns.Wait() // Close does not wait for handlers
	srv := &http.Server{
		Handler: s.guard(s.routes()), ReadHeaderTimeout: 10 * time.Second, IdleTimeout: time.Minute,
		BaseContext: func(net.Listener) context.Context { return ctx },
		ConnState: func(_ net.Conn, state http.ConnState) {
			switch state {
			case http.StateNew:
				conns.Add(1)
			case http.StateClosed:
				conns.Done()
			default:
			}
		},
	}

	s.invite()
	g.Go(func() error {
		if err := srv.Serve(s.opts.Listener); !errors.Is(err, http.ErrServerClosed) {
			return fmt.Errorf("cannot serve the web page: %w", err)
		}
		return nil
	})
	g.Go(func() error {
		s.source.measure(ctx)
		return srv.Close()
	})
	return g.Wait()
}

// routes are flat, so that every link is relative and no page holds the secret path.
func (s *Server) routes() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /static/", http.FileServerFS(files))
	for path, build := range map[string]pageBuilder{
		"/{$}": s.overviewPage, "/set": s.setPage, "/member": s.memberPage, "/node": s.nodePage, "/find": s.findPage,
	} {
		mux.HandleFunc("GET "+path, func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Accept") == "text/event-stream" {
				s.serveStream(w, r, build)
				return
			}
			s.servePage(w, r, build)
		})
	}
	mux.HandleFunc("GET /names", s.serveNames)
	mux.HandleFunc("GET /action", s.serveQuestion)
	mux.HandleFunc("POST /action", s.serveAction)
	return mux
}

// render executes one template.
func (s *Server) render(name string, data any) (string, error) {
	var b strings.Builder
	if err := s.templates.ExecuteTemplate(&b, name, data); err != nil {
		return "", fmt.Errorf("cannot render the page: %w", err)
	}
	return b.String(), nil
}

// respond renders one template as the response.
func (s *Server) respond(w http.ResponseWriter, status int, name string, data any) {
	html, err := s.render(name, data)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	writeHTML(w, status, html)
}

func writeHTML(w http.ResponseWriter, status int, html string) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	_, _ = io.WriteString(w, html) // fails only if the browser has disconnected
}
