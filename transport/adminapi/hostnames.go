package adminapi

import (
	"net"
	"regexp"
	"strings"
)

// workerIDPattern matches the default ID of a worker, and captures its host (Worker.scala).
var workerIDPattern = regexp.MustCompile(`^worker-\d+-(.+)-\d+$`)

// HostNames maps the IP addresses of workers' hosts to their names. Events hold only addresses, because masters may
// find different names, so the names are added for display.
type HostNames map[string]string

// HostNamesIn returns the names that lookUp knows for the hosts that events mention.
func HostNamesIn(events []*Event, lookUp func(address string) string) HostNames {
	names := HostNames{}
	for _, e := range events {
		for _, word := range append(strings.Fields(e.Reason), e.Subject, e.Remote) {
			address, _ := splitHost(strings.TrimRight(word, wordEndings))
			if name := lookUp(address); name != "" {
				names[address] = name
			}
		}
	}
	return names
}

// wordEndings holds the punctuation that may follow an ID or an address in a text.
const wordEndings = ":;,"

// splitHost returns the host in a worker's ID, in host:port or in a bare host. In the second case, it also returns the
// colon and the port.
func splitHost(word string) (host, port string) {
	if m := workerIDPattern.FindStringSubmatch(word); m != nil {
		return m[1], ""
	}
	if _, number, err := net.SplitHostPort(word); err == nil {
		port = ":" + number
	}
	return strings.TrimSuffix(word, port), port // Spark keeps an IPv6 address in brackets
}

// Of returns the name of the host in a worker's ID or in an address, which may have a port. It is "" if none is known.
func (n HostNames) Of(word string) string {
	host, _ := splitHost(word)
	return n[host]
}

// Label returns a worker's ID or an address with the name of its host, if one is known: "name (word)".
func (n HostNames) Label(word string) string {
	if name := n.Of(word); name != "" {
		return name + " (" + word + ")"
	}
	return word
}

// Replace returns text with host names in place of the words that are workers' IDs or addresses.
func (n HostNames) Replace(text string) string {
	words := strings.Split(text, " ")
	for i, word := range words {
		bare := strings.TrimRight(word, wordEndings)
		host, port := splitHost(bare)
		if name := n[host]; name != "" {
			words[i] = name + port + word[len(bare):]
		}
	}
	return strings.Join(words, " ")
}
