interface Line {
  readonly server: string
  readonly remote: string
  readonly reason: string
  readonly atMs: number
}

/** Collects from the servers' logs why they closed connections. */
export class ClosedReasons {
  /**
   * Log lines by server and remote address. An address may have several lines, because ports are soon reused.
   * Some connections have no line.
   */
  readonly #lines = new Map<string, Line[]>()

  add(server: string, remote: string, reason: string): void {
    const line = { server, remote, reason, atMs: performance.now() }
    const lines = this.#lines.get(keyOf(line))
    if (lines === undefined) this.#lines.set(keyOf(line), [line])
    else lines.push(line)
  }

  /** Reads a line of a log. Lines about something else are ignored. */
  addLine(server: string, text: string): void {
    if (!text.includes('"reason"')) return
    const { remote, reason } = JSON.parse(text) as { remote?: string; reason?: string }
    // Record only connections with a `host:port` address. A link between servers is logged by name instead,
    // and it closes whenever a hostile client connects under that name.
    if (remote?.includes(':') && reason !== undefined) this.add(server, remote, reason)
  }

  /**
   * Consumes a log line with this reason for this connection. @returns false if there is no such line yet.
   */
  take(of: { readonly server: string; readonly remote: string; readonly reason: RegExp }): boolean {
    const lines = this.#lines.get(keyOf(of)) ?? []
    const index = lines.findIndex(({ reason }) => of.reason.test(reason))
    if (index < 0) return false
    lines.splice(index, 1)
    if (lines.length === 0) this.#lines.delete(keyOf(of))
    return true
  }

  /** Returns a line that has not been consumed for `forMs`, or null if there is none. */
  untaken(forMs: number): Line | null {
    const beforeMs = performance.now() - forMs
    for (const lines of this.#lines.values()) for (const line of lines) if (line.atMs < beforeMs) return line
    return null
  }
}

const keyOf = ({ server, remote }: { readonly server: string; readonly remote: string }) =>
  `${server} ${remote}`
