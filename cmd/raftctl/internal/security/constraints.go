package security

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"strings"
)

// A browser trusts an authority for every site, unless its certificate has name constraints. Each authority of web
// certificates therefore has two certificates with the same key and subject. The one for browsers lists the cluster's
// hosts, and is signed again when hosts are added. The one for programs has no list, so that the files on the machines
// stay valid.

// names is a list of name constraints. A domain includes all names below it.
type names struct {
	domains []string
	ranges  []*net.IPNet
}

// noNames returns a list that matches no host. An empty list would permit every name, or every address.
func noNames() names {
	return names{}.with([]string{"invalid", "0.0.0.0"})
}

// permittedBy returns the list of an authority for browsers.
func permittedBy(authority tls.Certificate) names {
	return names{authority.Leaf.PermittedDNSDomains, authority.Leaf.PermittedIPRanges}
}

// contains reports whether the list covers a host name or an IP address.
func (n names) contains(host string) bool {
	if ip := net.ParseIP(host); ip != nil {
		return slices.ContainsFunc(n.ranges, func(r *net.IPNet) bool { return r.Contains(ip) })
	}
	name := "." + strings.ToLower(host)
	return slices.ContainsFunc(n.domains, func(domain string) bool { return strings.HasSuffix(name, "."+domain) })
}

// with returns a list that also covers hosts, which may include *.DOMAIN.
func (n names) with(hosts []string) names {
	n = names{slices.Clone(n.domains), slices.Clone(n.ranges)}
	for _, host := range hosts {
		if n.contains(host) {
			continue
		}
		ip := net.ParseIP(host)
		if ip == nil {
			n.domains = append(n.domains, strings.ToLower(strings.TrimPrefix(host, "*.")))
			continue
		}
		if v4 := ip.To4(); v4 != nil {
			ip = v4
		}
		bits := 8 * len(ip)
		n.ranges = append(n.ranges, &net.IPNet{IP: ip, Mask: net.CIDRMask(bits, bits)})
	}
	return n
}

func (n names) len() int { return len(n.domains) + len(n.ranges) }

// constrain returns another certificate of an authority, with the given name constraints in place of its own.
func constrain(authority tls.Certificate, permitted, excluded names) (tls.Certificate, error) {
	old := authority.Leaf
	template := &x509.Certificate{
		RawSubject: old.RawSubject, SubjectKeyId: old.SubjectKeyId, NotBefore: old.NotBefore, NotAfter: old.NotAfter,
		KeyUsage: old.KeyUsage, ExtKeyUsage: old.ExtKeyUsage,
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true,

		PermittedDNSDomainsCritical: true,
		PermittedDNSDomains:         permitted.domains,
		PermittedIPRanges:           permitted.ranges,
		ExcludedDNSDomains:          excluded.domains,
		ExcludedIPRanges:            excluded.ranges,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, old.PublicKey, authority.PrivateKey)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("sign certificate of %s: %w", old.Subject.CommonName, err)
	}
	leaf, err := x509.ParseCertificate(der)
	return tls.Certificate{Leaf: leaf, PrivateKey: authority.PrivateKey}, err
}

// webAuthority is an authority of web certificates.
type webAuthority struct {
	// file is the name of its certificate for browsers, in the directories authority and raftctl.
	file                     string
	forBrowsers, forPrograms tls.Certificate
}

// newWebAuthority returns the certificate for browsers of a new authority, which covers no host yet.
func newWebAuthority(name string) (tls.Certificate, error) {
	authority, err := newAuthority(name)
	if err != nil {
		return tls.Certificate{}, err
	}
	return constrain(authority, noNames(), names{})
}

// parseWebAuthority parses the files NAME.pem and NAME.key.
func (d directory) parseWebAuthority(name string) (*webAuthority, error) {
	forBrowsers, err := d.parsePair(name)
	if err != nil {
		return nil, err
	}
	forPrograms, err := constrain(forBrowsers, names{}, names{})
	if err != nil {
		return nil, err
	}
	return &webAuthority{file: name + ".pem", forBrowsers: forBrowsers, forPrograms: forPrograms}, nil
}

// cover extends the authorities for browsers to the given hosts, and returns the names of the files that have changed.
// That of the workers excludes the masters' hosts, where a job could otherwise pose as the console.
func (i *issuer) cover(masterHosts, workerHosts []string) (changed []string, _ error) {
	update := func(a *webAuthority, permitted, excluded names) error {
		c, err := constrain(a.forBrowsers, permitted, excluded)
		if err != nil {
			return err
		}
		a.forBrowsers = c
		i.authority[a.file] = certificatePEM(c)
		changed = append(changed, a.file)
		return nil
	}
	oldMasters := permittedBy(i.masters.forBrowsers)
	oldWorkers := permittedBy(i.workers.forBrowsers)
	masters := oldMasters.with(masterHosts)
	workers := oldWorkers.with(workerHosts)
	newMasters := masters.len() > oldMasters.len()
	if newMasters {
		if err := update(i.masters, masters, names{}); err != nil {
			return nil, err
		}
	}
	if newMasters || workers.len() > oldWorkers.len() {
		if err := update(i.workers, workers, masters); err != nil {
			return nil, err
		}
	}
	return changed, nil
}

// sharedHosts returns those of the masters' hosts for which a worker has a certificate.
func (i *issuer) sharedHosts(masterHosts []string) (shared []string) {
	workers := permittedBy(i.workers.forBrowsers)
	for _, host := range masterHosts {
		if workers.contains(host) && !slices.Contains(shared, host) {
			shared = append(shared, host)
		}
	}
	return shared
}
