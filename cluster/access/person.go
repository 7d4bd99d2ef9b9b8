package access

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Person returns the Caller that the verified claims of an ID token describe. It keeps only the claims that
// the issuer's role mappings refer to.
func (i *Issuer) Person(subject string, claims map[string]any) Caller {
	if verified, told := claims["email_verified"]; told && verified != true && verified != "true" {
		delete(claims, "email") // Ignore an unverified email address, because anyone could have entered it.
	}
	text := func(name string) string { s, _ := claims[name].(string); return s }
	c := Caller{
		Means: Login, Issuer: i.URL, ID: subject, Groups: claimValues(claims, groupsClaim),
		Name: cmp.Or(text("email"), text("preferred_username"), text("name"), subject),
	}
	for _, m := range i.Mappings() {
		values := claimValues(claims, m.Claim)
		if m.Claim == groupsClaim || len(values) == 0 {
			continue
		}
		if c.Claims == nil {
			c.Claims = map[string][]string{}
		}
		c.Claims[m.Claim] = values
	}
	return c
}

// claimValues returns the values of a claim, which may be a single value or a list. A dotted name such as
// realm_access.roles also finds a nested claim.
func claimValues(claims map[string]any, name string) (out []string) {
	value, ok := claims[name]
	if !ok {
		outer, inner, nested := strings.Cut(name, ".")
		if within, isMap := claims[outer].(map[string]any); nested && isMap {
			return claimValues(within, inner)
		}
		return nil
	}
	list, ok := value.([]any)
	if !ok {
		list = []any{value}
	}
	for _, v := range list {
		switch v := v.(type) {
		case string:
			out = append(out, v)
		case bool, float64, json.Number:
			out = append(out, fmt.Sprint(v))
		}
	}
	return out
}

// abbreviateList formats a list for a message, and abbreviates it if it is long.
func abbreviateList(list []string) string {
	const most = 10
	if len(list) == 0 {
		return "none"
	}
	if len(list) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(list[:most], ", "), len(list)-most)
	}
	return strings.Join(list, ", ")
}

// NoRole returns the message for a user who has no access because no role mapping matches. The message also
// says how an administrator can assign a role.
func (i *Issuer) NoRole(c Caller) string {
	text := fmt.Sprintf("%s has no role in this cluster: no role mapping matches the groups %s", c.Name, abbreviateList(c.Groups))
	for _, name := range slices.Sorted(maps.Keys(c.Claims)) {
		text += fmt.Sprintf(", or the claim %s with the values %s", name, abbreviateList(c.Claims[name]))
	}
	example := "sub=" + c.ID
	if len(c.Groups) > 0 {
		example = "group=" + c.Groups[0]
	}
	return text + fmt.Sprintf("; an administrator can assign a role with \"shoal swarm update --oidc-issuer %s --oidc-role %s:%s\"", i.URL, example, View)
}
