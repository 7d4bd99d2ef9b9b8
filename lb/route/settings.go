package route

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/nearest"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// Setting describes one of the service labels under shoal.http.
type Setting struct {
	Label   string
	Value   string // a description of the accepted values, shown to users
	Meaning string
	read    func(value string, into *options) error
}

// forwardAuthLabel is the label that configures ForwardAuth.
const forwardAuthLabel = "shoal.http.forward-auth"

// options holds the settings that apply to all routes in a service's shoal.http label.
type options struct {
	route     Route
	strip     bool
	auth      *BasicAuth
	stripAuth bool
	allow     *AllowFrom
	body      int64

	forwardAuth *ForwardAuth

	compress     bool
	rateLimit    *RateLimit
	headers      map[string]string // the response headers
	redirectFrom []string
	autoDomain   string
}

// Settings returns the descriptions of all labels under shoal.http.
func Settings() []Setting { return slices.Concat(routingSettings(), loginSettings(), siteSettings()) }

func routingSettings() []Setting {
	return []Setting{
		{
			hostLabel, "domains, each with an optional path, such as app.example.com,example.com/api,*.example.org, or auto",
			"route requests for these domains and paths to the service's tasks; " +
				"to use a different task port for one entry, append the port, as in admin.example.com to port 9000",
			nil,
		},
		{
			"shoal.http.port", "a port, such as 8080", "the port on which the tasks listen; not needed if their image exposes exactly one",
			func(v string, o *options) (err error) { o.route.Port, err = readPort(v); return err },
		},
		{
			"shoal.http.scheme", "http, https or h2c", "the protocol for requests to the tasks; the default is http, and h2c is for gRPC",
			func(v string, o *options) error { return readScheme(v, &o.route.Scheme) },
		},
		{
			"shoal.http.tls", "auto, internal, off or secret:NAME",
			"where the TLS certificate comes from: auto uses a public certificate authority (or the cluster's own CA for " +
				"internal names), internal uses the cluster's own CA, and secret:NAME uses a secret with the certificate and key; " +
				"off serves HTTP only",
			readTLS,
		},
		{
			"shoal.http.sticky", "true, false or the name of a cookie", "sticky sessions: send all requests of a client to the " +
				"same task for as long as that task is running",
			readSticky,
		},
		{
			"shoal.http.health", "a path, such as /health", "health check path: a task gets requests only while it answers this " +
				"path with a status from 200 to 399",
			func(v string, o *options) error {
				path, err := readPath(v)
				o.route.Health = &Health{Path: path, Method: http.MethodGet, Interval: healthInterval, Timeout: healthTimeout}
				return err
			},
		},
		{
			"shoal.http.auth", "lines of output from htpasswd -nB NAME, separated by commas or line breaks", "require HTTP basic " +
				"authentication with one of these user names and its password",
			func(v string, o *options) error {
				users, err := readUsers(v)
				o.auth = &BasicAuth{Users: users}
				return err
			},
		},
		{
			api.StripAuthLabel, "true or false", "do not pass the user name and password for shoal.http.auth on to the tasks; " +
				"use this for applications that would treat them as their own login",
			func(v string, o *options) (err error) {
				if o.stripAuth, err = parse.Bool(v); err != nil {
					err = fmt.Errorf("%q is neither true nor false: write %s=true", v, api.StripAuthLabel)
				}
				return err
			},
		},
		{
			forwardAuthLabel, "the URL of Authelia, Authentik, oauth2-proxy or another authentication server, such as http://authelia:9091/api/authz/forward-auth",
			"the authentication server decides whether each request is allowed; the tasks get the headers in which the server identifies the user",
			func(v string, o *options) error {
				address, err := readAuthServer(v)
				o.forwardAuth = &ForwardAuth{Address: address, ResponseRegex: userHeaders}
				return err
			},
		},
		{
			"shoal.http.allow", "IP addresses or subnets, such as 192.0.2.7,10.0.0.0/8", "allow only clients from these IP " +
				"addresses or subnets, and refuse all other clients",
			func(v string, o *options) error {
				ranges, err := api.ParseSubnets(v)
				o.allow = &AllowFrom{Ranges: ranges}
				return err
			},
		},
		{
			"shoal.http.strip", "true or false", "remove the path prefix given in shoal.http before passing a request to the " +
				"tasks, so that they see /users instead of /api/users",
			func(v string, o *options) (err error) {
				if o.strip, err = parse.Bool(v); err != nil {
					err = fmt.Errorf("%q is neither true nor false: write shoal.http.strip=true", v)
				}
				return err
			},
		},
		{
			"shoal.http.timeout", "a duration, such as 30s", "respond with status 504 if no task has begun its response within " +
				"this time; by default there is no timeout",
			func(v string, o *options) (err error) {
				if o.route.Timeout, err = parse.Duration(v); err != nil || o.route.Timeout <= 0 {
					err = fmt.Errorf("%q is not a valid duration: use a value such as shoal.http.timeout=30s", v)
				}
				return err
			},
		},
		{
			"shoal.http.max-body", "a size, such as 10m", "refuse requests whose body is larger than this size; by default any size is accepted",
			func(v string, o *options) (err error) {
				if o.body, err = parse.Size(v); err != nil || o.body <= 0 {
					err = fmt.Errorf("%q is not a valid size: use a value such as shoal.http.max-body=10m", v)
				}
				return err
			},
		},
	}
}

func readScheme(v string, into *Scheme) error {
	s := Scheme(strings.ToLower(v))
	if s != HTTP && s != HTTPS && s != H2C {
		return fmt.Errorf("%q is not a valid scheme: use http, https or h2c", v)
	}
	*into = s
	return nil
}

func readTLS(v string, o *options) error {
	name, secret := strings.CutPrefix(v, "secret:")
	switch {
	case secret && name != "":
		o.route.Certificate.Secret = name
	case v == "auto":
	case v == "internal":
		o.route.Certificate.Internal = true
	case v == "off":
		o.route.Plain, o.route.Secure = true, false
	default:
		return fmt.Errorf("%q is not valid: use auto, internal, off or secret:NAME; for your own certificate, write shoal.http.tls=secret:NAME", v)
	}
	return nil
}

func readSticky(v string, o *options) error {
	name := v
	if on, err := parse.Bool(v); err == nil {
		if !on {
			return nil
		}
		name = ""
	} else if !regexp.MustCompile(`^[A-Za-z0-9_.-]+$`).MatchString(v) {
		return fmt.Errorf("%q is not true, false or a valid cookie name: write shoal.http.sticky=true", v)
	}
	o.route.Sticky = &Cookie{Name: name, HTTPOnly: true, SameSite: "lax"}
	return nil
}

// unknownSetting returns the error message for an unknown or misspelled label under shoal.http.
func unknownSetting(name string) string {
	var names []string
	for _, s := range Settings() {
		names = append(names, s.Label)
	}
	if near := nearest.Word(name, names); near != "" {
		return fmt.Sprintf("there is no such setting; did you mean %s?", near)
	}
	return "there is no such setting; the valid settings are " + strings.Join(slices.Sorted(slices.Values(names)), ", ")
}
