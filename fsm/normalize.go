package fsm

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"unicode/utf8"
)

// Values are validated and normalized when they enter the state. The rest of the package relies on that.

func invalid(cmd Command, format string, args ...any) error {
	return fmt.Errorf("%w: %s: %w", ErrInvalidCommand, TypeOf(cmd), fmt.Errorf(format, args...))
}

// isControl reports whether r is in Unicode category Cc, a set that never changes.
func isControl(r rune) bool { return r < 0x20 || r >= 0x7f && r < 0xa0 }

// checkID accepts strings that are safe in table keys (no NUL), log lines and paths.
func checkID(field, id string) error {
	switch {
	case id == "":
		return fmt.Errorf("%s is empty", field)
	case len(id) > MaxIDBytes:
		return fmt.Errorf("%s has %d bytes, the limit is %d", field, len(id), MaxIDBytes)
	case strings.ContainsFunc(id, isControl):
		return fmt.Errorf("%s contains a control character", field)
	}
	return nil
}

func checkText(field, text string) error {
	if len(text) > MaxTextBytes {
		return fmt.Errorf("%s has %d bytes, the limit is %d", field, len(text), MaxTextBytes)
	}
	return nil
}

// checkURL accepts text that is safe to display and log unescaped.
func checkURL(field, url string) error {
	if strings.ContainsFunc(url, isControl) {
		return fmt.Errorf("%s contains a control character", field)
	}
	return checkText(field, url)
}

func checkAddress(field string, a Address) error {
	if err := checkID(field+" host", a.Host); err != nil {
		return err
	}
	if a.Port < 1 || a.Port > math.MaxUint16 {
		return fmt.Errorf("%s port %d is out of range", field, a.Port)
	}
	return nil
}

// checkAmount accepts the non-negative range of Java's int.
func checkAmount(field string, n int) error {
	if n < 0 || n > math.MaxInt32 {
		return fmt.Errorf("%s %d is out of range", field, n)
	}
	return nil
}

// truncate limits informational text to MaxTextBytes without splitting a character.
func truncate(text string) string { return truncateTo(text, MaxTextBytes) }

func firstLine(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	return strings.Clone(line)
}

func truncateTo(text string, cut int) string {
	if len(text) <= cut {
		return text
	}
	for cut > 0 && !utf8.RuneStart(text[cut]) {
		cut--
	}
	return strings.Clone(text[:cut]) // a slice would keep all of text in memory
}

// normalResources sorts resources by name and their addresses as strings (B-061), and drops duplicate addresses and
// empty resources.
func normalResources(in []Resource) ([]Resource, error) {
	if len(in) > MaxListEntries {
		return nil, fmt.Errorf("%d resources, the limit is %d", len(in), MaxListEntries)
	}
	var out []Resource
	for _, r := range in {
		if err := checkID("resource name", r.Name); err != nil {
			return nil, err
		}
		if len(r.Addresses) > MaxListEntries {
			return nil, fmt.Errorf("resource %s has %d addresses, the limit is %d",
				r.Name, len(r.Addresses), MaxListEntries)
		}
		for _, a := range r.Addresses {
			if err := checkID("address of resource "+r.Name, a); err != nil {
				return nil, err
			}
		}
		if len(r.Addresses) == 0 {
			continue
		}
		addresses := slices.Clone(r.Addresses)
		slices.Sort(addresses)
		out = append(out, Resource{Name: r.Name, Addresses: slices.Clone(slices.Compact(addresses))})
	}
	slices.SortFunc(out, func(a, b Resource) int { return cmp.Compare(a.Name, b.Name) })
	for i := 1; i < len(out); i++ {
		if out[i].Name == out[i-1].Name {
			return nil, fmt.Errorf("resource %s is listed twice", out[i].Name)
		}
	}
	return out, nil
}

// normalProfile fills in the application's defaults (B-181) and sorts the resources.
func normalProfile(p Profile, defaults Profile) (Profile, error) {
	if err := checkAmount("profile id", p.ID); err != nil {
		return Profile{}, err
	}
	if err := checkAmount("executor memory", p.MemoryMB); err != nil {
		return Profile{}, err
	}
	if err := checkAmount("task cores", p.TaskCores); err != nil {
		return Profile{}, err
	}
	if p.TaskCores == 0 {
		p.TaskCores = defaults.TaskCores
	}
	if p.Cores == nil {
		p.Cores = defaults.Cores
	}
	if p.Cores != nil && (*p.Cores < 1 || *p.Cores > math.MaxInt32) {
		return Profile{}, fmt.Errorf("executor cores %d is out of range", *p.Cores)
	}
	if p.MemoryMB == 0 {
		p.MemoryMB = defaults.MemoryMB
	}
	var err error
	p.Resources, err = normalAmounts(p.Resources)
	return p, err
}

// normalAmounts sorts requirements by name and drops those with amount zero.
func normalAmounts(in []ResourceAmount) ([]ResourceAmount, error) {
	if len(in) > MaxProfileResources {
		return nil, fmt.Errorf("%w: %d resources, the limit is %d", ErrTooLarge, len(in), MaxProfileResources)
	}
	var out []ResourceAmount
	for _, r := range in {
		if err := checkID("resource name", r.Name); err != nil {
			return nil, err
		}
		if err := checkAmount("resource amount", r.Amount); err != nil {
			return nil, err
		}
		if r.Amount > 0 {
			out = append(out, r)
		}
	}
	slices.SortFunc(out, func(a, b ResourceAmount) int { return cmp.Compare(a.Name, b.Name) })
	for i := 1; i < len(out); i++ {
		if out[i].Name == out[i-1].Name {
			return nil, fmt.Errorf("resource %s is listed twice", out[i].Name)
		}
	}
	return out, nil
}

// The functions below operate on sorted sets of resource addresses.

func addressesOf(resources []Resource, name string) []string {
	for i := range resources {
		if resources[i].Name == name {
			return resources[i].Addresses
		}
	}
	return nil
}

// freeAddresses returns the unused addresses of a worker's resource, in order.
func freeAddresses(w *Worker, name string) []string {
	return without(addressesOf(w.Resources, name), addressesOf(w.ResourcesUsed, name))
}

// without returns the addresses of all that are not in removed. The result may be all itself.
func without(all, removed []string) []string {
	if len(removed) == 0 {
		return all
	}
	return slices.DeleteFunc(slices.Clone(all), func(address string) bool {
		_, found := slices.BinarySearch(removed, address)
		return found
	})
}

// addResources returns the union of used and taken.
func addResources(used, taken []Resource) []Resource {
	if len(taken) == 0 {
		return used
	}
	out := slices.Clone(used)
	for _, r := range taken {
		i, found := slices.BinarySearchFunc(out, r.Name, func(u Resource, name string) int {
			return cmp.Compare(u.Name, name)
		})
		if !found {
			out = slices.Insert(out, i, Resource{Name: r.Name, Addresses: slices.Clone(r.Addresses)})
			continue
		}
		merged := slices.Concat(out[i].Addresses, r.Addresses)
		slices.Sort(merged)
		out[i].Addresses = merged
	}
	return out
}

// removeResources returns used without released, omitting resources that become empty.
func removeResources(used, released []Resource) []Resource {
	if len(released) == 0 {
		return used
	}
	var out []Resource
	for _, u := range used {
		if kept := without(u.Addresses, addressesOf(released, u.Name)); len(kept) > 0 {
			out = append(out, Resource{Name: u.Name, Addresses: kept})
		}
	}
	return out
}
