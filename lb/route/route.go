// Package route decides which service handles an HTTP request. It is pure: it turns the labels of services
// into a routing table. It understands both shoal's own labels (shoal.http) and Traefik's labels.
package route

import (
	"net/netip"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Service is a service whose labels may define HTTP routes.
type Service struct {
	ID   string
	Name string
	// Labels holds the service's routing labels, as selected by the function Concerns. Any other labels are ignored.
	Labels map[string]string
	Stack  string `json:",omitempty"` // "" if the service belongs to no stack
	// Scope is the service's access control scope. It restricts which objects the names in the routing labels
	// can refer to, and which other services can see the names that the labels define.
	Scope *api.Scope `json:",omitempty"`
	// IsPreview is true if the service belongs to a preview environment.
	IsPreview bool `json:",omitempty"`
}

// Route is a route of the built-in reverse proxy, which sends matching HTTP requests to a service.
type Route struct {
	Service  string // the ID of the service whose tasks handle the requests
	Name     string // the service's name or the Traefik router's name, for messages and logs
	Rule     string // the matching rule in the syntax of Traefik 3
	Priority int    // the matching route with the highest priority wins; the default priority is the length of the rule

	// Plain and Secure say whether the route is served over HTTP and over HTTPS.
	Plain, Secure bool
	Certificate   Certificate

	Port       uint16   // the port of the tasks; 0 means the only port that their image exposes
	Also       []Server // other services whose tasks also handle the requests
	Scheme     Scheme
	PassHost   bool          // if true, tasks get the client's Host header instead of their own address
	Timeout    time.Duration // how long a task may take to begin its response; 0 means no limit
	Sticky     *Cookie
	Health     *Health
	Middleware []Middleware // applied in this order
	Login      *Login

	rule   *rule
	match  matcher
	keys   []string // the keys under which the route is indexed by host; see rule.keys
	claims []string // the rule's alternatives in a canonical form, for detecting conflicts; see rule.claims
	names  []string // the host names that the route needs a certificate for
	origin string   // the name of the label that contains the route's rule
	target string   // the name of the Traefik service, if a label defines one; otherwise ""
	// redirects is set if the route also matches plain HTTP requests in order to redirect them to HTTPS.
	redirects bool
	noTasks   bool     // true if the Traefik router has the service noop@internal
	by        *Service // the service whose labels define the route
	uses      []string // the IDs of other services that define the route's middlewares
}

// By returns the ID of the service whose labels define the route.
func (r *Route) By() string {
	if r.by == nil {
		return ""
	}
	return r.by.ID
}

// Needs returns the IDs of the services that the route depends on: the services whose tasks handle its
// requests, and other services that define its middlewares.
func (r *Route) Needs() []string {
	needs := append([]string{r.Service}, r.uses...)
	for _, s := range r.Also {
		needs = append(needs, s.Service)
	}
	return needs
}

// claimsPort reports whether the route matches requests over HTTPS (secure is true) or over plain HTTP
// (secure is false).
func (r *Route) claimsPort(secure bool) bool {
	return secure && r.Secure || !secure && (r.Plain || r.redirects)
}

// set sets the route's rule and the fields that are derived from the rule.
func (r *Route) set(rule *rule, priority int, label string) {
	r.Rule, r.Priority, r.origin = rule.String(), priority, label
	r.rule, r.match, r.keys, r.claims, r.names = rule, rule.matcher(), rule.keys(), rule.claims(), rule.names()
}

// Scheme is the protocol that the reverse proxy uses to send requests to tasks.
type Scheme string

// These are the supported schemes. H2C is HTTP/2 without TLS, as used by gRPC servers. With HTTPS, the
// certificates of tasks are not verified, because no certificate authority can issue certificates for their
// IP addresses.
const (
	HTTP  Scheme = "http"
	HTTPS Scheme = "https"
	H2C   Scheme = "h2c"
)

// Certificate says where the TLS certificate of a route comes from. With the zero value, a public certificate
// authority is used for public domains, and the cluster's own CA for all other names.
type Certificate struct {
	Internal bool   // true if the certificate is always issued by the cluster's own CA
	Secret   string // the name of a secret that contains the certificate chain and its key in PEM format
}

// Cookie configures the sticky session cookie that keeps a client on the same task.
type Cookie struct {
	Name             string
	Secure, HTTPOnly bool
	SameSite         string // none, lax, strict or ""
	MaxAge           time.Duration
}

// Health is an HTTP health check that a task must pass in order to receive requests.
type Health struct {
	Path              string
	Port              uint16 // 0 means the route's port
	Host, Method      string
	Headers           map[string]string
	Scheme            Scheme // "" means the route's scheme
	Interval, Timeout time.Duration
	SickInterval      time.Duration // the check interval for a task that is unhealthy; 0 means the same as Interval
	Status            int           // the expected HTTP status; 0 accepts any status from 200 to 399
	Redirects         bool          // if true, redirects are followed as long as they point to the same task
}

// Middleware changes or refuses a request before the task sees it. Exactly one field besides
// Name is set.
type Middleware struct {
	Name           string // used in messages, and to recognize the middleware after the routing table has changed
	StripPrefix    []string
	StripRegex     []string // regular expressions for path prefixes to strip
	AddPrefix      string
	RewritePath    *RewritePath
	RedirectScheme *RedirectScheme
	RedirectRegex  *RedirectRegex
	Headers        *Headers
	Compress       *Compress
	BasicAuth      *BasicAuth
	ForwardAuth    *ForwardAuth
	RateLimit      *RateLimit
	AllowFrom      *AllowFrom
	MaxBody        int64    // the maximum size of a request body in bytes
	RefuseEscapes  []string // percent-encoded characters that are not allowed in a request path, such as %2F
	DetectType     bool     // if true, responses without a Content-Type get one that is detected from their content
}

// RewritePath replaces the part of the request path that matches Regex with Replacement, in the syntax of
// package regexp. A leading slash is added if the result has none. Tasks get the original path in the header
// X-Replaced-Path.
type RewritePath struct{ Regex, Replacement string }

// RedirectScheme redirects clients to the same URL with a different scheme, unless they already use that scheme.
type RedirectScheme struct {
	Scheme    string
	Port      string // "" means the scheme's default port
	Permanent bool
}

// RedirectRegex redirects clients whose full URL matches Regex to Replacement, in the syntax of package regexp.
type RedirectRegex struct {
	Regex, Replacement string
	Permanent          bool
}

// Headers is a middleware that sets request and response headers. An empty value removes a header. A Host
// entry in Request sets the host that the task sees.
type Headers struct {
	Request, Response map[string]string
	// CORS answers CORS preflight requests and sets the CORS headers that browsers need. It is nil if CORS is
	// not configured.
	CORS *CORS
	// ForceSTS is set if clients that connect without TLS also get the header Strict-Transport-Security.
	ForceSTS bool
}

// CORS says which other sites' scripts may send requests to the service.
type CORS struct {
	Origins, OriginRegexes, Methods, Headers, Expose []string
	Credentials                                      bool
	MaxAge                                           time.Duration
}

// Compress compresses responses for clients that accept it.
type Compress struct {
	Except, Only []string // the content types to exclude from compression, and the only content types to compress
	MinBytes     int      // the minimum response size to compress; 0 means 1024
	Zstd         bool     // if true, clients that accept zstd get that instead of gzip
}

// BasicAuth requires clients to authenticate as one of the listed users with HTTP basic authentication.
type BasicAuth struct {
	Users       map[string]string // password hashes by user name, as created by htpasswd: bcrypt, MD5 ($apr1$) or SHA-1 ({SHA})
	Realm       string
	HeaderField string // the header in which the task gets the user's name; "" to send no such header
	Remove      bool   // if true, the Authorization header is removed before the request is sent to the task
}

// RateLimit responds with status 429 to a client that sends more than Average requests per Period, after an
// initial Burst. A request that is early by less than half the interval between two requests is delayed
// instead of refused.
type RateLimit struct {
	Average, Burst int64
	Period         time.Duration
	By             ClientKey
}

// AllowFrom refuses all clients whose IP address is not in one of the listed ranges.
type AllowFrom struct {
	Ranges []netip.Prefix
	By     ClientKey
	Status int // the HTTP status for refused clients; 0 means 403
}

// ClientKey says how clients are told apart. By default, their IP address is used.
type ClientKey struct {
	// Depth is the position of the client's IP address in X-Forwarded-For, counted from the end. 0 means that
	// the header is ignored.
	Depth int
	// Header is the name of a request header to use instead of the IP address. "Host" means the requested host.
	Header string
}

// Problem describes something that is wrong with a service's routing labels.
type Problem struct {
	Service string // the service's name
	Label   string
	Text    string // says what is wrong, including the value, and how to fix it
	// Ignored is set if the label is ignored and the service works without it, as Traefik does with an
	// unknown label. All other problems prevent the service from being deployed.
	Ignored bool
	// Rival is the name of another service whose route matches the same requests. It is "" for other kinds of
	// problems.
	Rival string
	// Withheld is set if a routing label refers to a name, such as a middleware, that a service in another
	// stack defines and that this service is not permitted to use. It holds the ID of that other service.
	// Named is true if the name clearly belongs to that other service and cannot mean anything else.
	Withheld string
	Named    bool

	router bool // true if the problem affects only one Traefik router, and the service's other routers still work
}

func (p Problem) String() string { return "label " + p.Label + ": " + p.Text }
