package main

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/release"
)

// timeWithoutCommit is the time of all files if the source has no commit.
const timeWithoutCommit = "2000-01-01T00:00:00Z"

// plainURL matches URLs without a user or a query, which need no escaping in the strings of a shell or of Ruby.
const plainURL = `^https?://[\w.:\[\]-]+(/[\w.~%+=@:/-]*)?$`

type settings struct {
	version   string
	commit    string
	time      time.Time
	platforms []release.Platform
	dir       string
	url       string            // where the directory will be published; may be empty
	key       *ecdsa.PrivateKey // nil for an unsigned release
}

// parseSettings checks all settings before the long build. Its errors name the variables of the Makefile.
func parseSettings(args []string) (s settings, err error) {
	flags := flag.NewFlagSet("mkrelease", flag.ContinueOnError)
	flags.StringVar(&s.version, "version", release.Number, "release number")
	flags.StringVar(&s.commit, "commit", "", "abbreviated commit")
	flags.StringVar(&s.dir, "dir", "dist", "output directory")
	flags.StringVar(&s.url, "url", "", "URL at which the directory will be published")
	committed := flags.String("time", "", "time of the commit")
	keyFile := flags.String("key", "", "file with the private signing key")
	if err := flags.Parse(args); err != nil {
		return s, err
	}
	if version, err := release.ParseVersion(s.version); err != nil || version.String() != s.version {
		return s, fmt.Errorf("VERSION %q is not a release number such as %s", s.version, release.Number)
	}
	if s.dir == "" {
		return s, errors.New("DIST is empty")
	}
	if s.url != "" && !regexp.MustCompile(plainURL).MatchString(s.url) {
		return s, fmt.Errorf("RELEASE_URL %q must be an http or https URL without a user, a query or special characters", s.url)
	}
	s.url = strings.TrimRight(s.url, "/")
	if s.time, err = time.Parse(time.RFC3339, cmp.Or(*committed, timeWithoutCommit)); err != nil {
		return s, err
	}
	if *keyFile != "" {
		if s.key, err = readSigningKey(*keyFile); err != nil {
			return s, fmt.Errorf("SIGNING_KEY %s: %w", *keyFile, err)
		}
	}
	s.platforms, err = parsePlatforms(flags.Args())
	return s, err
}

// parsePlatforms returns the named platforms in a fixed order, or all platforms if there are no names.
func parsePlatforms(names []string) ([]release.Platform, error) {
	named := map[release.Platform]bool{}
	for _, name := range names {
		system, machine, _ := strings.Cut(name, "/")
		p, err := release.PlatformOf(system, machine)
		if err != nil {
			return nil, err
		}
		named[p] = true
	}
	return slices.DeleteFunc(release.Platforms(), func(p release.Platform) bool { return len(named) > 0 && !named[p] }), nil
}

func readSigningKey(path string) (*ecdsa.PrivateKey, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	// "openssl ecparam" writes a block with the curve before the key.
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		parsed, err := x509.ParsePKCS8PrivateKey(block.Bytes)
		if err != nil {
			parsed, err = x509.ParseECPrivateKey(block.Bytes)
		}
		if key, ok := parsed.(*ecdsa.PrivateKey); err == nil && ok && key.Curve == elliptic.P256() {
			return key, nil
		}
	}
	return nil, errors.New("not an unencrypted ECDSA P-256 private key in PEM format; " +
		"create one with: openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out FILE")
}
