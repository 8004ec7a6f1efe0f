package fsm

import (
	"bytes"
	"cmp"
	"slices"
)

// This file copies registrations into records. Apply, the leader's reservations in the budget and the comparison of
// offers all use these copies. registration_test.go names any other function that has to know a new field.

// copyTo stores the registration in a new worker, or in one that registers again.
func (c RegisterWorker) copyTo(w *Worker) {
	w.ID = c.ID
	w.Host = c.Host
	w.Port = c.Port
	w.Address = c.Address
	w.Cores = c.Cores
	w.MemoryMB = c.MemoryMB
	w.Resources = c.Resources
	w.WebUIURL = c.WebUIURL
	w.Source = c.Source
	w.WireVersions = cmp.Or(c.WireVersions, w.WireVersions)
}

// SameOffer reports whether the registration repeats what w has registered, by whichever route it has arrived.
func (c RegisterWorker) SameOffer(w *Worker) bool {
	c.Address = w.Address
	c.Source = w.Source
	c.WireVersions = w.WireVersions
	c.Resources = slices.Clone(c.Resources)
	slices.SortFunc(c.Resources, func(a, b Resource) int { return cmp.Compare(a.Name, b.Name) })
	for i, r := range c.Resources {
		c.Resources[i].Addresses = slices.Sorted(slices.Values(r.Addresses))
	}
	offered := *w
	c.copyTo(&offered)
	return bytes.Equal(NewEncoder().record(w), NewEncoder().record(&offered))
}

// HeapBytes returns the bytes to reserve for a new worker.
func (c RegisterWorker) HeapBytes() int {
	var w Worker
	c.copyTo(&w)
	return w.HeapBytes()
}

// application returns the registered fields of an application.
func (c RegisterApplication) application() *Application {
	return &Application{
		Name: c.Name, User: c.User, Submitter: c.Submitter, UIURL: c.UIURL, Driver: c.Driver, Source: c.Source,
		InitialExecutors: c.InitialExecutorLimit, MaxCores: c.MaxCores, NeverReclaim: c.NeverReclaim,
		Profiles: []ProfileState{{Profile: c.DefaultProfile}}, WireVersions: c.WireVersions, Payload: c.Payload,
		StartMillis: c.NowMillis, SubmitStamp: c.Stamp,
	}
}

// HeapBytes returns the bytes to reserve for a new application.
func (c RegisterApplication) HeapBytes() int { return c.application().HeapBytes() }

// driver returns the submitted fields of a driver.
func (c SubmitDriver) driver() *Driver {
	return &Driver{
		Name: c.Name, User: c.User, MainClass: c.MainClass, JarURL: c.JarURL, Client: c.Client, Source: c.Source,
		Cores: c.Cores, MemoryMB: c.MemoryMB, ResourceReqs: c.ResourceReqs, Supervise: c.Supervise,
		IDPattern: c.IDPattern, Release: c.Release, WireVersions: c.WireVersions, Payload: c.Payload,
		SubmittedAtMillis: c.NowMillis, SubmitStamp: c.Stamp,
	}
}

// resubmitted returns the submitted fields of the driver's successor.
func (d *Driver) resubmitted(m Meta) *Driver {
	return &Driver{
		Name: d.Name, User: d.User, MainClass: d.MainClass, JarURL: d.JarURL, Client: d.Client, Source: d.Source,
		Cores: d.Cores, MemoryMB: d.MemoryMB, ResourceReqs: d.ResourceReqs, Supervise: d.Supervise,
		IDPattern: d.IDPattern, Release: d.Release, WireVersions: d.WireVersions, Payload: d.Payload,
		SubmittedAtMillis: m.NowMillis, SubmitStamp: m.Stamp, PayloadSum: d.PayloadSum,
	}
}

// HeapBytes returns the bytes to reserve for a new driver. Like its id, Client and Release count once it is stored.
func (c SubmitDriver) HeapBytes() int {
	c.Client = ""
	c.Release = ""
	return c.driver().HeapBytes()
}
