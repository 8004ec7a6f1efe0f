package config

import (
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"raftmaster/transport/hosts"
)

// DataRoots are the directories in which settings can place a data directory.
type DataRoots struct {
	// Recovery is Spark's recovery directory, and Unit is systemd's state directory. Either may be empty.
	Recovery, Unit string
	// All also holds the default directories, the data directory and its parent.
	All []string
	// Account is another account that may have run this master, or the zero value. Load does not set it.
	Account Account
}

// An Account is a user of this machine, with the path of its home directory.
type Account struct{ Name, Home string }

// DataRoot returns the place for default data directories in the account's home.
func (a Account) DataRoot() string { return filepath.Join(a.Home, ".local", "state", "raftmaster") }

// packagedName is the data directory that the package's master.env sets in the unit's state directory.
const packagedName = "data"

// addressInName matches the names made from Config.addressName. A short number, as in master-1, is no port.
var addressInName = regexp.MustCompile(`^(?:` + loneName + `-)?(.+)-(\d{3,5})$`)

// NamedAddress returns the address after which a data directory is named, if any.
func NamedAddress(dir string) (Address, bool) {
	m := addressInName.FindStringSubmatch(filepath.Base(dir))
	if m == nil {
		return Address{}, false
	}
	host := m[1]
	if ip, err := netip.ParseAddr(strings.ReplaceAll(host, "_", ":")); err == nil {
		host = ip.String()
	}
	port, ok := portNumber.parse(m[2])
	return Address{Host: host, Port: port}, ok
}

// OtherDataDirs returns the absolute paths that other settings would plausibly select. It leaves out directories with
// names of the operator's, because renaming one is the way to make a master start empty.
func (c Config) OtherDataDirs() []string {
	own := absolute(c.DataDir)
	roots := slices.Clone(c.DataRoots.All)
	if a := c.DataRoots.Account; a.Home != "" {
		roots = append(roots, a.DataRoot())
	}
	dirs := slices.Clone(roots)
	for _, root := range roots {
		entries, _ := os.ReadDir(root) // most roots do not exist, or are another user's
		for _, e := range entries {
			_, named := NamedAddress(e.Name())
			packaged := e.Name() == packagedName && slices.Contains([]string{own, c.DataRoots.Unit, systemRoot}, root)
			if named || packaged || e.Name() == loneName {
				dirs = append(dirs, filepath.Join(root, e.Name()))
			}
		}
	}
	slices.Sort(dirs)
	return slices.DeleteFunc(slices.Compact(dirs), func(dir string) bool { return dir == own })
}

// An Owner says whose state a directory holds.
type Owner int

// The results of Config.OwnerOf.
const (
	OtherMaster Owner = iota
	UnknownMaster
	ThisMasterIfStopped // this master at an earlier address, unless a process still uses the directory
	ThisMaster
)

// OwnerOf tells whose state is in dir, one of OtherDataDirs, given the last address of its master. It resolves names.
func (c Config) OwnerOf(dir string, last Address) Owner {
	lastIPs := sync.OnceValue(func() []netip.Addr { return lookupHost(last.Host) })
	isLast := func(a Address) bool { return a.String() == last.String() }
	leadsToLast := func(a Address) bool { return a.Port == last.Port && resolvesTo(a.Host, lastIPs()) }
	root := filepath.Dir(dir)
	elsewhere := root != filepath.Dir(absolute(c.DataDir))
	_, named := NamedAddress(dir)
	switch {
	case isLast(c.Advertise()):
		return ThisMaster
	case slices.ContainsFunc(c.Cluster, isLast):
		return OtherMaster
	case leadsToLast(c.Advertise()):
		return ThisMaster
	case elsewhere && named, slices.ContainsFunc(c.Cluster, leadsToLast):
		return OtherMaster
	case elsewhere, last.Port != c.Port:
		return UnknownMaster
	case root == c.DataRoots.Unit, dir == filepath.Join(c.DataRoots.Recovery, loneName):
		return ThisMasterIfStopped // these serve one master, whatever its host
	}
	local := slices.ContainsFunc(lastIPs(), hosts.Local)
	switch {
	case local && hosts.Wildcard(c.Host): // no other master can listen there
		return ThisMasterIfStopped
	case !local && root == systemRoot: // unlike a home directory, machines do not share it
		return ThisMasterIfStopped
	}
	return UnknownMaster
}

// resolvesTo reports whether host has one of the IP addresses.
func resolvesTo(host string, ips []netip.Addr) bool {
	return slices.ContainsFunc(lookupHost(host), func(ip netip.Addr) bool { return slices.Contains(ips, ip) })
}

// absolute returns the absolute form of path. It returns path if that is empty, or the working directory is gone.
func absolute(path string) string {
	abs, err := filepath.Abs(path)
	if path == "" || err != nil {
		return path
	}
	return abs
}
