// Package workerui is the HTTP server of a worker: Spark's worker page, /json/, the logs of executors and drivers,
// health checks and metrics.
//
// It is read-only. State comes from a [Backend] and logs from the work directory. A request cannot reach files outside
// that directory: IDs must be single path elements, symbolic links are not followed, and only regular files are read.
// (Spark's LogPage.scala checks only the normalized path.) A log page reads at most 1 MiB, and downloads are streamed.
// Every route reads logs through maskedReader, which hides the secrets of Options.Mask.
//
// With a token file or JWSFilter, everything but the health checks and metrics requires a credential (package
// webauth).
//
// All links are relative, so the pages work under any path prefix of a reverse proxy (spark.ui.reverseProxy).
//
// The package starts no goroutines besides those of the HTTP server. Its only lock guards the cache of uncompressed
// lengths; limits.go lists the limits on concurrent requests.
package workerui
