// Package memberlog manages the log files of a member's process: a new file for each start, a size limit, a time
// index, and a reader that follows the log across restarts.
//
// A process writes directly to its log. The size limit is enforced by punching a hole at the start of the file, which
// frees the oldest blocks and keeps all offsets valid for the process and for readers. Reading does not need a keeper.
//
//	LOG, LOG.1 ... LOG.5        the logs of the current start and of earlier ones
//	LOG.idx, LOG.1.idx, ...     the log's length over time, for Options.Since; only a hint
package memberlog
