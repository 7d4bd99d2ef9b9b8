package route

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// readShoal returns the routes that a service's shoal.http labels define.
func readShoal(s *Service) ([]*Route, []Problem) {
	var problems []Problem
	fail := func(label string, err error) {
		problems = append(problems, Problem{Label: label, Text: err.Error()})
	}
	o := options{route: Route{
		Service: s.ID, Name: s.Name, Secure: true, Scheme: HTTP, PassHost: true,
	}}
	left := map[string]bool{}
	for name := range s.Labels {
		if ours(name) && !slices.Contains(loginLabels, name) {
			left[name] = true
		}
	}
	if len(left) == 0 {
		return nil, nil
	}
	for _, setting := range Settings() {
		if !left[setting.Label] || setting.Label == HeaderSetting {
			continue
		}
		delete(left, setting.Label)
		value := strings.TrimSpace(s.Labels[setting.Label])
		if setting.read == nil {
			continue
		}
		err := checkCharacters(value)
		if err == nil {
			err = setting.read(value, &o)
		}
		if err != nil {
			fail(setting.Label, err)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(left)) {
		header, isHeader := strings.CutPrefix(name, api.HeaderLabelPrefix)
		if !isHeader {
			fail(name, errors.New(unknownSetting(name)))
		} else if err := o.readHeader(header, s.Labels[name]); err != nil {
			fail(name, err)
		}
	}
	addresses := splitList(s.Labels[hostLabel])
	for i, a := range addresses {
		switch {
		case !api.IsAutoEntry(a):
		case o.autoDomain != "":
			addresses[i] = o.autoDomain + strings.TrimPrefix(a, api.AutoHost)
		default: // A stored service may use the word as a host name, so it stays valid.
			problems = append(problems, Problem{Label: hostLabel, Ignored: true, Text: noClusterDomain})
		}
	}
	if len(addresses) == 0 && len(problems) == 0 {
		fail(hostLabel, errors.New("the label lists no host: use a value such as shoal.http=app.example.com"))
	}
	if c := o.route.Sticky; c != nil {
		c.Secure = o.route.Secure
		if c.Name == "" {
			c.Name = cookieName(s.Name)
		}
	}
	var routes []*Route
	for _, a := range addresses {
		r, err := o.at(a)
		if err != nil {
			fail(hostLabel, err)
			continue
		}
		routes = append(routes, r)
	}
	redirects, err := o.redirects(routes)
	if err != nil {
		fail(api.RedirectFromLabel, err)
	}
	return append(routes, redirects...), problems
}

// at returns the route for one entry of the shoal.http label, such as "app.example.com/api to port 8080".
func (o *options) at(address string) (*Route, error) {
	if err := checkCharacters(address); err != nil {
		return nil, fmt.Errorf("%q: %w", address, err)
	}
	r := o.route
	address, port, found := cutPort(address)
	if found {
		p, err := readPort(port)
		if err != nil {
			return nil, err
		}
		r.Port = p
	}
	host, path, _ := strings.Cut(address, "/")
	if strings.Contains(address, "://") {
		_, rest, _ := strings.Cut(address, "://")
		return nil, fmt.Errorf("%q must not include a URL scheme: write shoal.http=%s", address, rest)
	}
	if host == "" {
		return nil, fmt.Errorf("%q has no host: use a value such as shoal.http=app.example.com%s", address, address)
	}
	if name, port, found := strings.Cut(host, ":"); found && !strings.HasPrefix(host, "[") {
		return nil, fmt.Errorf("%q has a port, but clients always connect to the standard HTTP and HTTPS ports: "+
			"if the tasks listen on this port, write shoal.http=%s to port %s, or shoal.http.port=%s", address, strings.TrimSuffix(name+"/"+path, "/"), port, port)
	}
	if strings.ContainsAny(address, " \t\n") {
		return nil, fmt.Errorf("%q has spaces: separate entries with commas, and write a port as in shoal.http=app.example.com to port 8080", address)
	}
	host, err := readHost(host)
	if err != nil {
		return nil, err
	}
	if strings.ContainsAny(path, "*?#{}") {
		return nil, fmt.Errorf(
			"%q: a path must not contain %q; a plain path already matches all paths below it, as in shoal.http=%s/api",
			address,
			path[strings.IndexAny(path, "*?#{}")],
			host,
		)
	}
	rule := call("Host", host)
	priority := len(rule.String())
	path = strings.Trim(path, "/")
	if path != "" {
		rule = join(and, rule, join(or, call("Path", "/"+path), call("PathPrefix", "/"+path+"/")))
	}
	if !strings.HasPrefix(host, "*") {
		priority = len(rule.String()) // An exact host name takes precedence over a wildcard, regardless of their paths.
	}
	r.set(rule, priority, hostLabel)
	r.redirects = !r.Plain
	r.Middleware = o.middleware(path)
	return &r, nil
}

func (o *options) middleware(path string) []Middleware {
	all := o.headerMiddleware() // It comes first, so that refusals get the headers, too.
	if o.allow != nil {
		all = append(all, Middleware{Name: "shoal.http.allow", AllowFrom: o.allow})
	}
	if o.rateLimit != nil { // It comes before authentication, so that it limits the guessing of passwords.
		all = append(all, Middleware{Name: api.RateLimitLabel, RateLimit: o.rateLimit})
	}
	if o.auth != nil {
		all = append(all, Middleware{Name: "shoal.http.auth", BasicAuth: &BasicAuth{Users: o.auth.Users, Remove: o.stripAuth}})
	}
	if o.forwardAuth != nil {
		all = append(all, Middleware{Name: forwardAuthLabel, ForwardAuth: o.forwardAuth})
	}
	if o.body > 0 {
		all = append(all, Middleware{Name: "shoal.http.max-body", MaxBody: o.body})
	}
	if o.strip && path != "" {
		all = append(all, Middleware{Name: "shoal.http.strip", StripPrefix: []string{"/" + path}})
	}
	if o.compress {
		all = append(all, Middleware{Name: api.CompressLabel, Compress: &Compress{Zstd: true}})
	}
	return all
}

// cutPort splits an entry of the form "ADDRESS to port PORT" into the address and the port.
func cutPort(s string) (address, port string, found bool) {
	parts := regexp.MustCompile(`^(\S+)\s+to\s+port\s+(\S+)$`).FindStringSubmatch(s)
	if parts == nil {
		return s, "", false
	}
	return parts[1], parts[2], true
}

// cookieName returns the default name of a service's sticky session cookie. It includes the service's name,
// because several services may share a host.
func cookieName(service string) string {
	return "shoal_" + normalize(service)
}

// normalize replaces each run of characters other than letters and digits with a dash, as Traefik does in
// service names.
func normalize(name string) string {
	return strings.Join(strings.FieldsFunc(name, func(c rune) bool {
		return (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9')
	}), "-")
}
