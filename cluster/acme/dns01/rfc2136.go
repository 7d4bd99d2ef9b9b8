package dns01

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

const (
	updateTimeout = 15 * time.Second
	// allowedClockSkew is in seconds, and is the value that RFC 8945 recommends.
	allowedClockSkew = 300
)

// tsigKey signs dynamic updates.
type tsigKey struct {
	name, algorithm string
	secret          secret.Value // in base64
}

// parseKey reads a key as BIND's tsig-keygen prints it, or as ALGORITHM:NAME:SECRET. Knot's keymgr prints the
// second form as a comment. The errors quote nothing, because any part of a malformed key may be the secret.
func parseKey(file secret.Value) (tsigKey, error) {
	find := func(pattern string) string {
		if all := regexp.MustCompile(pattern).FindAllStringSubmatch(file.Reveal(), 2); len(all) == 1 {
			return all[0][1]
		}
		return ""
	}
	parts := strings.Split(find(`(?m)^[# \t]*([\w-]+:[^\s:]+:[^\s:]+)\s*$`), ":")
	if len(parts) != 3 {
		parts = []string{find(`\balgorithm\s+"?([\w.-]+)"?\s*;`), find(`\bkey\s+"?([^\s"{]+)"?\s*\{`), find(`\bsecret\s+"([^"]+)"`)}
	}
	if slices.Contains(parts, "") {
		return tsigKey{}, errors.New("must have one TSIG key, as tsig-keygen prints it or in the form hmac-sha256:NAME:SECRET")
	}
	key := tsigKey{algorithm: dns.CanonicalName(parts[0]), name: dns.CanonicalName(parts[1]), secret: secret.New(parts[2])}
	if !slices.Contains([]string{dns.HmacSHA1, dns.HmacSHA224, dns.HmacSHA256, dns.HmacSHA384, dns.HmacSHA512}, key.algorithm) {
		return tsigKey{}, errors.New("the key's algorithm must be hmac-sha1, hmac-sha224, hmac-sha256, hmac-sha384 or hmac-sha512")
	}
	if !isPlainName(key.name) {
		return tsigKey{}, errors.New("the key's name is not a valid DNS name")
	}
	if _, err := base64.StdEncoding.DecodeString(parts[2]); err != nil {
		return tsigKey{}, errors.New("the key's secret is not valid base64")
	}
	return key, nil
}

// update adds or removes one TXT value. Other values of the name stay, because other ACME clients may own them.
func (c *Client) update(ctx context.Context, p Provider, do action, r Record) error {
	ctx, cancel := context.WithTimeout(ctx, updateTimeout)
	defer cancel()
	zone, err := c.zoneOnServer(ctx, p, r.Name)
	if err != nil {
		return err
	}
	request := new(dns.Msg).SetUpdate(zone)
	if do == present {
		request.Insert([]dns.RR{txt(r.Name, r.Value)})
	} else {
		request.Remove([]dns.RR{txt(r.Name, r.Value)})
	}
	response, err := c.sendSigned(ctx, p, request)
	if err == nil && response.Rcode != dns.RcodeSuccess {
		return fmt.Errorf("DNS server %s answers the update with %s: allow the key to change this TXT record in zone %s",
			p.Server, dns.RcodeToString[response.Rcode], zone)
	}
	return err
}

// zoneOnServer asks the provider's server which of its zones has a name. The queries are signed, because a server with
// split-horizon DNS may choose its view by the key.
func (c *Client) zoneOnServer(ctx context.Context, p Provider, name string) (string, error) {
	for _, start := range dns.Split(name) {
		zone := name[start:]
		query := new(dns.Msg).SetQuestion(zone, dns.TypeSOA)
		query.RecursionDesired = false
		response, err := c.sendSigned(ctx, p, query)
		if err != nil {
			return "", err
		}
		if len(recordsOf[*dns.SOA](response.Answer, zone)) > 0 {
			return zone, nil
		}
	}
	return "", fmt.Errorf("DNS server %s has no zone for this name: set --server to the zone's primary server", p.Server)
}

func (c *Client) sendSigned(ctx context.Context, p Provider, request *dns.Msg) (*dns.Msg, error) {
	key, err := parseKey(p.Secret)
	if err != nil {
		return nil, err
	}
	request.SetTsig(key.name, key.algorithm, allowedClockSkew, time.Now().Unix())
	client := &dns.Client{Net: "tcp", Timeout: updateTimeout, TsigSecret: map[string]string{key.name: key.secret.Reveal()}}
	response, err := c.exchange(ctx, client, withPort(p.Server), request)
	if response != nil && response.IsTsig() != nil && response.IsTsig().Error != dns.RcodeSuccess {
		return nil, fmt.Errorf("DNS server %s rejects the TSIG key (%s): check the key's name, algorithm and secret, and the clocks",
			p.Server, dns.RcodeToString[int(response.IsTsig().Error)])
	}
	if err != nil {
		return nil, fmt.Errorf("no valid answer from DNS server %s over TCP: %w", p.Server, err)
	}
	return response, nil
}
