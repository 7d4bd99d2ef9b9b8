package target

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"

	"shoal/internal/api"
)

// bucketURL returns the URL of a bucket, which has the bucket's name in its host or in its path.
func bucketURL(c Config, bucket, region string) (url.URL, error) {
	endpoint := cmp.Or(c.S3Endpoint, "s3."+region+".amazonaws.com")
	if !strings.Contains(endpoint, "://") {
		endpoint = "https://" + endpoint
	}
	u, err := url.Parse(endpoint)
	if err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Host == "" || strings.TrimSuffix(endpoint, "/") != u.Scheme+"://"+u.Host {
		return url.URL{}, errors.New("invalid endpoint: use https://host or https://host:port, without credentials or a path")
	}
	var inHost bool
	switch c.S3Addressing {
	case "":
		// The wildcard certificates of providers do not cover bucket names with dots.
		inHost = (c.S3Endpoint == "" || refusesPathStyle(u.Hostname())) && !strings.Contains(bucket, ".")
	case api.S3PathStyle:
	case api.S3VirtualHosted:
		if net.ParseIP(u.Hostname()) != nil {
			return url.URL{}, fmt.Errorf("--s3-addressing virtual needs an endpoint with a domain, but %s is an IP address", u.Hostname())
		}
		inHost = true
	default:
		return url.URL{}, fmt.Errorf("invalid --s3-addressing %q: use auto, path or virtual", c.S3Addressing)
	}
	if inHost {
		return url.URL{Scheme: u.Scheme, Host: bucket + "." + u.Host}, nil
	}
	return url.URL{Scheme: u.Scheme, Host: u.Host, Path: "/" + bucket}, nil
}

// refusesPathStyle reports whether a host belongs to a provider that requires the bucket in the host name.
func refusesPathStyle(host string) bool {
	domains := []string{
		".aliyuncs.com",      // Alibaba Cloud OSS
		".myqcloud.com",      // Tencent Cloud COS
		".myhuaweicloud.com", // Huawei Cloud OBS
		".volces.com",        // Volcengine TOS
	}
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	return slices.ContainsFunc(domains, func(domain string) bool { return strings.HasSuffix(host, domain) })
}
