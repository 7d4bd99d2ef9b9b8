package git

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// IsPlainHTTP reports whether requests to a URL are unencrypted. The case of a scheme has no meaning.
func IsPlainHTTP(address string) bool { return strings.HasPrefix(strings.ToLower(address), "http://") }

// PlainHTTPWarning names the secrets that a stack from git sends unencrypted, and the servers that get them. It returns
// "" if there are none.
func PlainHTTPWarning(s *api.GitSpec) string {
	var sent []string
	add := func(name, address string) {
		if name != "" && IsPlainHTTP(address) {
			// A user or password in the URL must not appear in the message.
			server, _, _ := strings.Cut(address[len("http://"):], "/")
			server = server[strings.LastIndex(server, "@")+1:]
			sent = append(sent, fmt.Sprintf("secret %s is sent unencrypted to http://%s", name, server))
		}
	}
	add(s.Credentials, s.URL)
	statusToken := s.StatusToken
	// Without a token of their own, commit statuses use the repository's credentials, unless those are an SSH key.
	if e, err := endpoint(s.URL); err == nil && e.Protocol != "ssh" {
		statusToken = cmp.Or(statusToken, s.Credentials)
	}
	add(statusToken, cmp.Or(s.StatusURL, s.URL))
	return strings.Join(slices.Compact(sent), ", and ")
}
