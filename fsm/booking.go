package fsm

// Booking says how many cores the workers offer under a setting for fair sharing. Each core can be booked
// Sharing.Factor times, but only once by the same application, and by nobody else if an application that has opted out
// was the first to book it.
type Booking struct {
	factor    int
	exclusive map[string]int // the cores that applications keep to themselves, by worker id
}

// Booking returns the offers of the workers under the given setting. With a factor above 1, it reads all applications.
func (v View) Booking(s Sharing) Booking {
	b := Booking{factor: s.Factor(v.ProtocolVersion())}
	if b.factor == 1 {
		return b
	}
	b.exclusive = map[string]int{}
	v.state().tables.apps.scan(anyKey, func(a *Application) bool {
		if a.NeverReclaim {
			addCoresByWorker(b.exclusive, v, a, a.keepsCoresOf)
		}
		return true
	})
	return b
}

// keepsCoresOf reports whether the application has the cores of one of its executors to itself.
func (a *Application) keepsCoresOf(e *Executor) bool { return a.NeverReclaim && !e.Overlaps }

func (a *Application) sharesCoresOf(e *Executor) bool { return !a.keepsCoresOf(e) }

// addCoresByWorker adds the cores of an application's matching executors to a map by worker id.
func addCoresByWorker(cores map[string]int, v View, a *Application, match func(*Executor) bool) {
	v.ExecutorsOfApp(a.ID, func(e *Executor) bool {
		if match(e) {
			cores[e.WorkerID] += e.BookedCores()
		}
		return true
	})
}

// Offer returns the cores that a worker offers to a driver, or to an application that has none of them. It can be
// negative. With sharing off, it is Worker.CoresFree.
func (b Booking) Offer(w *Worker) int { return b.roomOn(w).offer() }

// Beside returns the cores that a worker would offer to an application if only the given cores were booked on it.
func (b Booking) Beside(w *Worker, booked int) int { return min(b.factor*w.Cores-booked, w.Cores) }

// Exclusive returns the cores of a worker that cannot be booked again because their application has opted out.
func (b Booking) Exclusive(w *Worker) int { return b.exclusive[w.ID] }

func (b Booking) roomOn(w *Worker) coreRoom {
	shared := w.Cores - b.Exclusive(w)
	return coreRoom{coresFree: w.CoresFree(), coresBookable: w.CoresFree() + (b.factor-1)*shared, coresShared: shared}
}

// coreRoom is what is left of a worker's cores. Each number can be negative.
type coreRoom struct {
	coresFree     int // that nobody has booked
	coresBookable int // until the limit is reached
	coresShared   int // that no application keeps to itself, whether they are booked or not
}

func (r coreRoom) offer() int { return min(r.coresBookable, r.coresShared) }
