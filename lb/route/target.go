package route

import (
	"net/http"
	"net/url"
	"strings"
	"time"
)

// These defaults for health checks are the same as in Traefik.
const (
	healthInterval = 30 * time.Second
	healthTimeout  = 5 * time.Second
)

// target is what Traefik calls a service: the settings for sending requests to the tasks of a shoal service.
type target struct {
	name     string // the Traefik service's name in the labels; "" if no labels define it
	service  string // the ID of the shoal service whose tasks get the requests
	port     uint16
	scheme   Scheme
	passHost bool
	sticky   *Cookie
	health   *Health
}

func newTarget(s *Service) *target {
	return &target{service: s.ID, scheme: HTTP, passHost: true}
}

func (t *target) apply(r *Route) {
	r.Service, r.Port, r.Scheme, r.PassHost = t.service, t.port, t.scheme, t.passHost
	r.Sticky, r.Health, r.target = t.sticky, t.health, t.name
}

// readTarget parses the labels under traefik.http.services.NAME.
func readTarget(s *Service, labels section) (*target, []Problem) {
	t := newTarget(s)
	r := read(labels)
	const server = "loadbalancer.server."
	t.port = r.port(server + "port")
	if v := r.text(server + "scheme"); v != "" {
		if err := readScheme(v, &t.scheme); err != nil {
			r.fail(server+"scheme", "%v", err)
		}
	}
	if v := r.text(server + "url"); v != "" {
		t.readURL(r, server+"url", v, s.Name)
	}
	if r.has("loadbalancer.passhostheader") {
		t.passHost = r.flag("loadbalancer.passhostheader")
	}
	// serverstransport is ignored because the TLS certificates of tasks are not verified.
	r.skip(server+"weight", server+"preservepath", "loadbalancer.strategy", "loadbalancer.serverstransport",
		"loadbalancer.responseforwarding", "loadbalancer.responseforwarding.flushinterval")
	t.sticky = readCookie(r, s.Name)
	t.health = readHealth(r)
	for _, kind := range []string{"weighted", "mirroring", "failover", "highestrandomweight"} {
		for key := range labels.under(kind) {
			r.fail(strings.TrimSuffix(kind+"."+key, "."), "Traefik services that combine other services are not supported: "+
				"give the router a single service")
		}
	}
	return t, r.finish(false)
}

// readURL takes the port and scheme from a server URL, which must point to the service itself.
func (t *target) readURL(r *reader, key, value, service string) {
	u, err := url.Parse(value)
	if err != nil || u.Host == "" {
		r.fail(key, "%q is not a valid URL: remove the label, and set loadbalancer.server.port", value)
		return
	}
	host := u.Hostname()
	if host != "localhost" && host != "127.0.0.1" && host != service && !strings.HasSuffix(service, "_"+host) {
		r.fail(key, "requests can be routed only to tasks of the cluster, not to %s: "+
			"remove the label, and set loadbalancer.server.port to the port of this service's tasks", u.Host)
		return
	}
	if err := readScheme(u.Scheme, &t.scheme); err != nil {
		r.fail(key, "%v", err)
	}
	if p := u.Port(); p != "" {
		if t.port, err = readPort(p); err != nil {
			r.fail(key, "%v", err)
		}
	}
}

func readCookie(r *reader, service string) *Cookie {
	const sticky = "loadbalancer.sticky"
	on := false
	for _, key := range []string{sticky, sticky + ".cookie"} {
		if r.has(key) && !strings.EqualFold(r.text(key), "false") {
			on = true
		}
	}
	for key := range r.under(sticky + ".cookie") {
		on = on || key != ""
	}
	c := &Cookie{
		Name:     r.text(sticky + ".cookie.name"),
		Secure:   r.flag(sticky + ".cookie.secure"),
		HTTPOnly: r.flag(sticky + ".cookie.httponly"),
		SameSite: lower(r.text(sticky + ".cookie.samesite")),
		MaxAge:   time.Duration(r.number(sticky+".cookie.maxage", 0)) * time.Second,
	}
	r.skip(sticky+".cookie.path", sticky+".cookie.domain", sticky+".cookie.partitioned")
	switch c.SameSite {
	case "", "none", "lax", "strict":
	default:
		r.fail(sticky+".cookie.samesite", "%q is not a valid SameSite value: use none, lax or strict", c.SameSite)
	}
	if !on {
		return nil
	}
	if c.Name == "" {
		c.Name = cookieName(service)
	}
	if err := (&http.Cookie{Name: c.Name, Value: "x"}).Valid(); err != nil {
		r.fail(sticky+".cookie.name", "%q is not a valid cookie name: use letters, digits and dashes", c.Name)
	}
	return c
}

func readHealth(r *reader) *Health {
	const prefix = "loadbalancer.healthcheck."
	h := &Health{
		Path:     r.text(prefix + "path"),
		Port:     r.port(prefix + "port"),
		Host:     r.text(prefix + "hostname"),
		Method:   strings.ToUpper(r.text(prefix + "method")),
		Interval: r.duration(prefix+"interval", healthInterval),
		Timeout:  r.duration(prefix+"timeout", healthTimeout),
		Status:   int(r.number(prefix+"status", 0)),

		SickInterval: r.duration(prefix+"unhealthyinterval", 0),
		Redirects:    r.text(prefix+"followredirects") == "" || r.flag(prefix+"followredirects"),
	}
	if headers := r.headers(prefix + "headers"); len(headers) > 0 {
		h.Headers = headers
	}
	if v := r.text(prefix + "scheme"); v != "" {
		if err := readScheme(v, &h.Scheme); err != nil {
			r.fail(prefix+"scheme", "%v", err)
		}
	}
	if len(r.under(strings.TrimSuffix(prefix, "."))) == 0 {
		return nil
	}
	if h.Path == "" {
		h.Path = "/"
	}
	if h.Path[0] != '/' {
		h.Path = "/" + h.Path
	}
	if h.Method == "" {
		h.Method = http.MethodGet
	}
	if h.Interval <= 0 || h.Timeout <= 0 || h.SickInterval < 0 {
		r.fail(prefix+"interval", "the health check's interval and timeout must be longer than 0s: use a duration such as 30s")
	}
	// Disable the health check for an unsupported mode, because an HTTP check that the tasks do not
	// understand would mark all of them unhealthy.
	if mode := r.text(prefix + "mode"); mode != "" && !strings.EqualFold(mode, "http") {
		r.note(prefix+"mode", "this health check mode is not supported, so the proxy does not check the tasks: "+
			"tasks get requests while they are running and their own health check succeeds")
		return nil
	}
	return h
}
