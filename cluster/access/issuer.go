package access

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// Issuer is an OpenID Connect provider whose ID tokens the cluster accepts, to authenticate users or CI jobs.
type Issuer struct {
	URL string `json:"issuer"`
	// ClientID must be in the audience of an ID token, so that tokens issued for other applications are rejected.
	ClientID string `json:"client-id"`
	// the OIDC scopes that users request when they log in; empty for the default scopes
	Scopes []string `json:"scopes,omitempty"`
	// the issuer's CA certificates in PEM format; "" to use the CAs that the managers already trust
	CA    string   `json:"ca,omitempty"`
	Roles []string `json:"roles"` // mappings from claims to roles; see Mapping for the syntax
}

// These limit how many OIDC issuers and role mappings an administrator can configure.
const (
	maxIssuers  = 20
	maxMappings = 200
)

// ParseIssuers parses the cluster setting that lists the OIDC issuers. An empty string means no issuers.
func ParseIssuers(text string) (list []Issuer, err error) {
	if text == "" {
		return nil, nil
	}
	dec := json.NewDecoder(strings.NewReader(text))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&list); err != nil {
		return nil, fmt.Errorf("must be a JSON list of OIDC issuers, in the format that \"shoal swarm update --oidc-issuer URL\" writes: %w", err)
	}
	if len(list) > maxIssuers {
		return nil, fmt.Errorf("%d OIDC issuers are configured, but at most %d are allowed", len(list), maxIssuers)
	}
	seen := map[string]bool{}
	for _, i := range list {
		if err := i.check(); err != nil {
			return nil, fmt.Errorf("issuer %q: %w", i.URL, err)
		}
		if seen[i.URL] {
			return nil, fmt.Errorf("issuer %q is listed twice", i.URL)
		}
		seen[i.URL] = true
	}
	return list, nil
}

func (i *Issuer) check() error {
	u, err := url.Parse(i.URL)
	switch {
	case err != nil || u.Scheme != "https" || u.Host == "" || u.RawQuery != "" || u.Fragment != "":
		return errors.New("must be a URL like https://id.example.com")
	case i.ClientID == "":
		return errors.New("the client ID is missing (--oidc-client-id): it is needed to reject tokens that were issued for other applications")
	case len(i.Roles) > maxMappings:
		return fmt.Errorf("%d role mappings are configured, but at most %d are allowed", len(i.Roles), maxMappings)
	}
	for _, text := range i.Roles {
		if _, err := ParseMapping(text); err != nil {
			return err
		}
	}
	return nil
}

// Mapping assigns a role to callers whose ID token has a given claim value. Its syntax is
// CLAIM=VALUE:ROLE[@STACK[,STACK...]].
type Mapping struct {
	Claim  string
	Value  string // a pattern for the claim's value, in which * matches any text
	Role   string
	Stacks []string
}

// groupsClaim is the claim in which OIDC providers list a user's groups. A role mapping may also call this
// claim "group".
const groupsClaim = "groups"

// ParseMapping parses a role mapping. The claim value may contain colons and @, as in
// sub=repo:acme/shop:ref:refs/heads/main:deploy@shop. Role names and stack names cannot contain these
// characters.
func ParseMapping(text string) (Mapping, error) {
	claim, rest, ok := strings.Cut(text, "=")
	colon := strings.LastIndexByte(rest, ':')
	if !ok || claim == "" || colon < 1 || colon == len(rest)-1 {
		return Mapping{}, fmt.Errorf("invalid role mapping %q: must be CLAIM=VALUE:ROLE or CLAIM=VALUE:ROLE@STACK, such as "+
			"group=ops:admin or email=ann@example.com:deploy@shop", text)
	}
	m := Mapping{Claim: claim, Value: rest[:colon]}
	if m.Claim == "group" {
		m.Claim = groupsClaim
	}
	role, stacks, limited := strings.Cut(rest[colon+1:], "@")
	m.Role = role
	if role == "" {
		return Mapping{}, fmt.Errorf("invalid role mapping %q: the role before the @ is missing", text)
	}
	if limited {
		m.Stacks = strings.Split(stacks, ",")
		if err := CheckStacks(m.Stacks); err != nil {
			return Mapping{}, fmt.Errorf("invalid role mapping %q: %w", text, err)
		}
	}
	return m, nil
}

// Same reports whether two role mappings are equivalent.
func (m Mapping) Same(o Mapping) bool {
	return m.Claim == o.Claim && m.Value == o.Value && m.Role == o.Role && slices.Equal(m.Stacks, o.Stacks)
}

// Mappings returns the parsed role mappings of an issuer that has already been validated.
func (i *Issuer) Mappings() (out []Mapping) {
	for _, text := range i.Roles {
		if m, err := ParseMapping(text); err == nil {
			out = append(out, m)
		}
	}
	return out
}

// Fits reports whether a role mapping matches the claims of a caller.
func (m Mapping) Fits(c Caller) bool {
	values := c.Claims[m.Claim]
	if m.Claim == groupsClaim {
		values = c.Groups
	}
	return slices.ContainsFunc(values, func(v string) bool { return matchesWildcard(m.Value, v) })
}

// matchesWildcard reports whether text matches a pattern in which * matches any characters, including slashes.
func matchesWildcard(pattern, text string) bool {
	parts := strings.Split(pattern, "*")
	first, last := parts[0], parts[len(parts)-1]
	if len(parts) == 1 {
		return pattern == text
	}
	if len(text) < len(first)+len(last) || !strings.HasPrefix(text, first) || !strings.HasSuffix(text, last) {
		return false
	}
	text = text[len(first) : len(text)-len(last)]
	for _, part := range parts[1 : len(parts)-1] {
		_, rest, ok := strings.Cut(text, part)
		if !ok {
			return false
		}
		text = rest
	}
	return true
}
