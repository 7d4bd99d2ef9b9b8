package appsession

import (
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"iter"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
)

// stampBytes is the length of a stamp. Stamps are signed, so they only have to differ from each other.
const stampBytes = 12

// Signer has the key and computes the stamps for one state of a cluster.
type Signer struct {
	Key     ed25519.PrivateKey
	issuers []access.Issuer
	roles   map[string]api.Meta // the custom roles, by name
}

// NewSigner derives the key from the key of the cluster's root CA. So every manager has the same key, no worker has it,
// and a rotation of the CA replaces it.
func NewSigner(cluster *api.Cluster, roles iter.Seq[*api.Role]) (*Signer, error) {
	if len(cluster.RootCA.Key.Reveal()) == 0 {
		return nil, fmt.Errorf("cluster %s has no key for its root CA", cluster.ID)
	}
	seed, err := hkdf.Key(sha256.New, cluster.RootCA.Key.Reveal(), nil, "shoal app sessions", ed25519.SeedSize)
	if err != nil {
		return nil, fmt.Errorf("derive the key for sessions: %w", err)
	}
	s := &Signer{Key: ed25519.NewKeyFromSeed(seed), roles: map[string]api.Meta{}}
	s.issuers, _ = access.ParseIssuers(cluster.Spec.Labels[api.OIDCLabel]) // Invalid settings let no person log in.
	for role := range roles {
		s.roles[role.Name] = role.Meta
	}
	return s, nil
}

// Logins returns what nodes need to check sessions.
func (s *Signer) Logins(tokens iter.Seq[*api.Token]) api.AppLogins {
	logins := api.AppLogins{Key: s.publicKey()}
	for token := range tokens {
		if !token.Certificate {
			logins.Stamps = append(logins.Stamps, s.TokenStamp(token))
		}
	}
	for _, issuer := range s.issuers {
		logins.Stamps = append(logins.Stamps, s.IssuerStamp(issuer.URL))
	}
	slices.Sort(logins.Stamps)
	return logins
}

// TokenStamp returns a value that changes with a token and with its role.
func (s *Signer) TokenStamp(token *api.Token) string {
	return s.stamp(fmt.Sprintf("token %s %d", token.ID, token.Version), token.Role)
}

// IssuerStamp returns a value that changes with the settings of an identity provider, and with the roles that it assigns.
// It returns "" for an unknown provider.
func (s *Signer) IssuerStamp(url string) string {
	i := slices.IndexFunc(s.issuers, func(issuer access.Issuer) bool { return issuer.URL == url })
	if i < 0 {
		return ""
	}
	issuer := s.issuers[i]
	var roles []string
	for _, mapping := range issuer.Mappings() {
		roles = append(roles, mapping.Role)
	}
	return s.stamp(fmt.Sprintf("issuer %q %q %q %q", issuer.URL, issuer.ClientID, issuer.CA, issuer.Roles), roles...)
}

// stamp includes the public key, so that a new key also ends the sessions that nodes have verified already.
func (s *Signer) stamp(credential string, roles ...string) string {
	text := fmt.Appendf(nil, "%x %s", s.publicKey(), credential)
	for _, name := range roles {
		text = fmt.Appendf(text, " %s %d", s.roles[name].ID, s.roles[name].Version)
	}
	sum := sha256.Sum256(text)
	return base64.RawURLEncoding.EncodeToString(sum[:stampBytes])
}

func (s *Signer) publicKey() []byte { return slices.Clone(s.Key[ed25519.SeedSize:]) }
