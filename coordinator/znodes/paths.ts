/** Paths of znodes: absolute, `/`-separated, case-sensitive. */

export const ROOT_ZNODE_PATH = '/'
const SLASH = 0x2f
const DOT = 0x2e
/** Znodes that exist from the start and cannot be deleted. */
export const BUILT_IN_PATHS: readonly string[] = ['/', '/zookeeper', '/zookeeper/quota', '/zookeeper/config']

/**
 * The znodes below this path define quotas. For example, `/zookeeper/quota/app/zookeeper_limits` limits
 * `/app`.
 */
export const QUOTA_ROOT = '/zookeeper/quota'
export const QUOTA_LIMITS_ZNODE_NAME = 'zookeeper_limits'
export const QUOTA_STATS_ZNODE_NAME = 'zookeeper_stats'
const QUOTA_PREFIX = `${QUOTA_ROOT}/`
const LIMITS_SUFFIX = `/${QUOTA_LIMITS_ZNODE_NAME}`
const STATS_SUFFIX = `/${QUOTA_STATS_ZNODE_NAME}`

/** Returns the path of the znode that counts the usage of this subtree. */
export const quotaStatsPath = (subtree: string): string => `${QUOTA_ROOT}${subtree}${STATS_SUFFIX}`

/**
 * Returns the subtree that a quota's `zookeeper_limits` znode limits: `/app` for
 * `/zookeeper/quota/app/zookeeper_limits`. Returns `null` for any other path. The root cannot have limits.
 */
export const subtreeOfQuotaLimitsZnode = (path: string): string | null =>
  subtreeOfQuotaZnode(path, LIMITS_SUFFIX)
/**
 * Returns the subtree whose usage a quota's `zookeeper_stats` znode counts: `/app` for
 * `/zookeeper/quota/app/zookeeper_stats`. Returns `null` for any other path.
 */
export const subtreeOfQuotaStatsZnode = (path: string): string | null =>
  subtreeOfQuotaZnode(path, STATS_SUFFIX)

function subtreeOfQuotaZnode(path: string, suffix: string): string | null {
  if (!path.startsWith(QUOTA_PREFIX) || !path.endsWith(suffix)) return null
  return path.slice(QUOTA_ROOT.length, -suffix.length) || null
}

/**
 * Returns the parent's path. The root is its own parent. Invalid paths are accepted, because the parent is
 * looked up before a path is validated.
 */
export function parentPath(path: string): string {
  const slash = path.lastIndexOf('/')
  return slash <= 0 ? ROOT_ZNODE_PATH : path.slice(0, slash)
}

export const lastPathSegment = (path: string): string => path.slice(path.lastIndexOf('/') + 1)

/** A first, weak check of a path. It runs before the parent is looked up; `isValidPath` is the full check. */
export const hasSlashAndNoNul = (path: string): boolean => path.includes('/') && !path.includes('\0')

/** Whether the full path of a znode follows ZooKeeper's rules. */
export function isValidPath(path: string): boolean {
  if (path === ROOT_ZNODE_PATH) return true
  if (!path.startsWith('/')) return false
  let dots = 0 // number of dots in the current path segment
  let length = 0 // length of the current path segment
  for (let i = 1; i <= path.length; i += 1) {
    const unit = i === path.length ? SLASH : path.charCodeAt(i)
    if (isForbidden(unit)) return false
    if (unit === SLASH) {
      if (length === 0 || (length === dots && dots <= 2)) return false // empty, `.` or `..`
      dots = length = 0
    } else {
      length += 1
      if (unit === DOT) dots += 1
    }
  }
  return true
}

/**
 * Whether ZooKeeper forbids this UTF-16 code unit in a path: control characters, surrogates, the private use
 * area and the specials. Without surrogates, a path has no character above U+FFFF, such as an emoji.
 */
function isForbidden(unit: number): boolean {
  return (
    unit <= 0x1f ||
    (unit >= 0x7f && unit <= 0x9f) ||
    (unit >= 0xd800 && unit <= 0xf8ff) ||
    (unit >= 0xfff0 && unit <= 0xffff)
  )
}

/** The suffix of a sequential znode: Java's `%010d` of a signed 32-bit number. */
export function sequenceSuffix(createCount: number): string {
  const digits = String(Math.abs(createCount))
  return createCount < 0 ? `-${digits.padStart(9, '0')}` : digits.padStart(10, '0')
}
