package launcher

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"raftmaster/cluster/config"
	"raftmaster/cluster/internal/script"
	"raftmaster/transport/spark/sparkmsg"
)

const (
	// resourceTimeout limits the run time of a discovery script.
	resourceTimeout      = time.Minute
	maxResourceBytes     = 1 << 20
	maxResourceAddresses = 10000
)

// ResourceRequest is the configuration of a worker's custom resources.
type ResourceRequest struct {
	// File is spark.worker.resourcesFile, "" for none.
	File string
	// Wanted are the resources of spark.worker.resource.NAME.*.
	Wanted []config.WorkerResource
	// Env is the environment of the scripts. As in Spark, they run in the worker's working directory.
	Env []string
	// Timeout limits each script; 0 means one minute.
	Timeout time.Duration
}

// Resources returns the worker's custom resources, sorted by name. It uses the resources file, and discovery scripts
// for resources that the file lacks. All distinct addresses are returned; fewer than the configured amount is an error
// (ResourceUtils.getOrDiscoverAllResources, ResourceDiscoveryScriptPlugin).
func Resources(ctx context.Context, r ResourceRequest) ([]sparkmsg.ResourceInformation, error) {
	found := map[string][]string{}
	if r.File != "" {
		if err := readResourcesFile(r.File, found); err != nil {
			return nil, fmt.Errorf("spark.worker.resourcesFile: %w", err)
		}
	}
	for _, want := range r.Wanted {
		key := "spark.worker.resource." + want.Name
		addresses, given := found[want.Name]
		if !given && want.Amount > 0 {
			var err error
			addresses, err = r.discover(ctx, want)
			if err != nil {
				return nil, fmt.Errorf("%s.discoveryScript: %w", key, err)
			}
			found[want.Name] = addresses
		}
		if len(addresses) < want.Amount {
			source := want.Script
			if given {
				source = r.File
			}
			return nil, fmt.Errorf("%s.amount is %d, but %s lists only %d distinct addresses: %.200q",
				key, want.Amount, source, len(addresses), fmt.Sprint(addresses))
		}
	}
	out := make([]sparkmsg.ResourceInformation, 0, len(found))
	for _, name := range slices.Sorted(maps.Keys(found)) {
		out = append(out, sparkmsg.ResourceInformation{Name: name, Addresses: found[name]})
	}
	return out, nil
}

// allocation is one entry of a resources file (ResourceAllocation).
type allocation struct {
	ID        resourceID `json:"id"`
	Addresses []string   `json:"addresses"`
}

type resourceID struct {
	ComponentName string `json:"componentName"`
	ResourceName  string `json:"resourceName"`
}

func readResourcesFile(path string, found map[string][]string) error {
	text, err := readBounded(path, maxResourceBytes)
	if err != nil {
		return err
	}
	var entries []allocation
	if err := json.Unmarshal(text, &entries); err != nil {
		const format = `[{"id":{"componentName":"spark.worker","resourceName":NAME},"addresses":[...]}]`
		return fmt.Errorf("parse %s: %w (expected %s)", path, err, format)
	}
	for i, e := range entries {
		if e.ID.ComponentName != "spark.worker" {
			continue // the file may also have entries for executors and drivers
		}
		name := e.ID.ResourceName
		if name == "" {
			return fmt.Errorf("%s: entry %d has no resourceName", path, i+1)
		}
		if _, twice := found[name]; twice {
			return fmt.Errorf("%s lists resource %q twice", path, name)
		}
		addresses, err := checkAddresses(e.Addresses)
		if err != nil {
			return fmt.Errorf("%s: resource %q %w", path, name, err)
		}
		found[name] = addresses
	}
	return nil
}

// discover runs the discovery script of a resource.
func (r ResourceRequest) discover(ctx context.Context, want config.WorkerResource) ([]string, error) {
	if want.Script == "" {
		return nil, errors.New("not set, and the resource is not in spark.worker.resourcesFile")
	}
	path, err := filepath.Abs(want.Script) // a bare name must not be looked up in PATH
	if err != nil {
		return nil, err
	}
	if err := script.CheckExecutable(want.Script); err != nil {
		return nil, err
	}
	discovery := script.Script{Argv: []string{path}, Env: r.Env, Timeout: r.Timeout, MaxOutput: maxResourceBytes}
	if discovery.Timeout == 0 {
		discovery.Timeout = resourceTimeout
	}
	text, err := discovery.Run(ctx)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", want.Script, err)
	}
	var found struct {
		Name      string   `json:"name"`
		Addresses []string `json:"addresses"`
	}
	if err := json.Unmarshal(text, &found); err != nil {
		return nil, fmt.Errorf(`%s printed %.200q, expected {"name":%q,"addresses":[...]}: %w`,
			want.Script, text, want.Name, err)
	}
	if found.Name != want.Name {
		return nil, fmt.Errorf("%s reported resource %.200q, expected %q", want.Script, found.Name, want.Name)
	}
	addresses, err := checkAddresses(found.Addresses)
	if err != nil {
		return nil, fmt.Errorf("%s: resource %q %w", want.Script, want.Name, err)
	}
	return addresses, nil
}

func checkAddresses(addresses []string) ([]string, error) {
	if len(addresses) > maxResourceAddresses {
		return nil, fmt.Errorf("has more than %d addresses", maxResourceAddresses)
	}
	return distinct(addresses), nil
}

// Component is the kind of process that a resources file is for.
type Component string

// The components that WriteResourcesFile accepts.
const (
	ComponentExecutor Component = "executor"
	ComponentDriver   Component = "driver"
)

// WriteResourcesFile writes the resources assigned to a process to a new file resource-COMPONENT-*.json in dir and
// returns its path. Without resources it writes nothing and returns "".
func WriteResourcesFile(dir string, component Component, resources []sparkmsg.ResourceInformation) (string, error) {
	if len(resources) == 0 {
		return "", nil
	}
	var entries []allocation
	for _, r := range resources {
		entries = append(entries, allocation{
			ID:        resourceID{ComponentName: "spark." + string(component), ResourceName: r.Name},
			Addresses: append([]string{}, r.Addresses...), // never null
		})
	}
	slices.SortFunc(entries, func(a, b allocation) int { return cmp.Compare(a.ID.ResourceName, b.ID.ResourceName) })
	f, err := os.CreateTemp(dir, "resource-"+string(component)+"-*.json")
	if err != nil {
		return "", fmt.Errorf("write resources file: %w", err)
	}
	if err := errors.Join(json.NewEncoder(f).Encode(entries), f.Close()); err != nil {
		return "", fmt.Errorf("write resources file: %w", errors.Join(err, os.Remove(f.Name())))
	}
	return f.Name(), nil
}
