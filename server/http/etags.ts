import { badArgumentError } from '../../client/arguments.ts'

/** Returns the name that a cluster has in ETags and in the ids of events. */
export const shortClusterId = (clusterId: string): string => clusterId.slice(0, 8)

/** An ETag of any cluster, or a bare version. The quotes are optional, because a shell often removes them. */
const ETAG = /^("?)(?:([\w-]+)-)?([1-9]\d{0,15})\1$/
/** The version of an ETag from another cluster. No key ever has it, so such an ETag never matches. */
const UNMATCHED_VERSION = Number.MAX_SAFE_INTEGER

/**
 * Writes and reads the ETags of one cluster, such as `"5f1c09ab-17"`. A version alone would not do, because
 * another cluster at the same address has the same versions.
 */
export class ETags {
  readonly #cluster: string

  constructor(clusterId: string) {
    this.#cluster = shortClusterId(clusterId)
  }

  /** Returns the ETag of a version without its quotes, as a listing shows it. */
  unquoted(version: number): string {
    return `${this.#cluster}-${version}`
  }

  quoted(version: number): string {
    return `"${this.unquoted(version)}"`
  }

  /** Whether `If-Match` or `If-None-Match` names this version. A proxy may have marked the ETag as weak. */
  namesVersion(header: string, version: number): boolean {
    return (
      header.trim() === '*' || header.split(',').some((tag) => this.#parse(tag.replace('W/', '')) === version)
    )
  }

  /**
   * Returns the version that `If-Match` demands of a write.
   * @throws {StoreError} `BAD_ARGUMENT`.
   */
  demandedVersion(header: string): number {
    const version = this.#parse(header)
    if (version === null) throw badArgumentError('If-Match: give a write one ETag, or *')
    return version
  }

  #parse(tag: string): number | null {
    const [, , cluster, digits] = ETAG.exec(tag.trim()) ?? []
    if (digits === undefined) return null
    return cluster === this.#cluster ? Math.min(Number(digits), UNMATCHED_VERSION) : UNMATCHED_VERSION
  }
}
