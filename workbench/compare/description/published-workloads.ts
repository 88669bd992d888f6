/**
 * The workloads of 51 of Twitter's production caches in March 2020 (Yang, Yue and Rashmi, "A large scale
 * analysis of hundreds of in-memory cache clusters at Twitter", OSDI 2020). The figures are from
 * github.com/twitter/cache-trace, `stat/2020Mar.md`, which also numbers the caches. NOTICE has the licence.
 */
import { ExperimentError } from './experiment-error.ts'

/** The fields have the names and units of an experiment's settings. */
export interface PublishedWorkload {
  /** Requests a second. */
  readonly rate: number
  /** The share of `get` and `gets`, in percent. We count all other requests as writes. */
  readonly reads: number
  /** The mean size of a value, in bytes. */
  readonly values: number
  /** The Zipf exponent of the keys' popularity. */
  readonly skew: number
}

const WORKLOADS: Readonly<Record<string, PublishedWorkload>> = {
  'twitter-1': { rate: 11400, reads: 99, values: 267, skew: 2.6774 },
  'twitter-2': { rate: 12150, reads: 100, values: 68, skew: 1.4908 },
  'twitter-3': { rate: 1360, reads: 99, values: 120, skew: 1.6414 },
  'twitter-4': { rate: 5260, reads: 93, values: 2439, skew: 1.1004 },
  'twitter-6': { rate: 12610, reads: 98, values: 252, skew: 1.882 },
  'twitter-7': { rate: 1620, reads: 82, values: 1936, skew: 1.0666 },
  'twitter-8': { rate: 2110, reads: 50, values: 9497, skew: 1.7366 },
  'twitter-9': { rate: 18830, reads: 99, values: 39, skew: 1.6796 },
  'twitter-10': { rate: 220, reads: 50, values: 2333, skew: 0 },
  'twitter-11': { rate: 4160, reads: 97, values: 170, skew: 1.4891 },
  'twitter-12': { rate: 4360, reads: 20, values: 1030, skew: 0.3048 },
  'twitter-13': { rate: 1340, reads: 38, values: 4266, skew: 0.4565 },
  'twitter-14': { rate: 5810, reads: 65, values: 414, skew: 1.2959 },
  'twitter-15': { rate: 9020, reads: 0, values: 102, skew: 0.0242 },
  'twitter-16': { rate: 17510, reads: 93, values: 115, skew: 1.7862 },
  'twitter-17': { rate: 350, reads: 99, values: 212, skew: 2.1106 },
  'twitter-18': { rate: 26400, reads: 97, values: 37, skew: 2.0994 },
  'twitter-19': { rate: 3310, reads: 75, values: 101, skew: 0.735 },
  'twitter-20': { rate: 5630, reads: 96, values: 55, skew: 1.3699 },
  'twitter-21': { rate: 2180, reads: 0, values: 1, skew: 0.0521 },
  'twitter-22': { rate: 3240, reads: 72, values: 4, skew: 0.7624 },
  'twitter-23': { rate: 8690, reads: 36, values: 224, skew: 0.274 },
  'twitter-24': { rate: 5290, reads: 99, values: 699, skew: 1.3726 },
  'twitter-25': { rate: 18970, reads: 97, values: 28, skew: 0.9929 },
  'twitter-26': { rate: 250, reads: 71, values: 1745, skew: 0.6299 },
  'twitter-27': { rate: 24550, reads: 85, values: 8, skew: 1.065 },
  'twitter-28': { rate: 9050, reads: 91, values: 85, skew: 1.503 },
  'twitter-29': { rate: 10730, reads: 86, values: 799, skew: 1.2323 },
  'twitter-30': { rate: 3850, reads: 99, values: 689, skew: 1.4259 },
  'twitter-31': { rate: 2520, reads: 6, values: 15, skew: 0 },
  'twitter-32': { rate: 7350, reads: 2, values: 138, skew: 0 },
  'twitter-33': { rate: 10530, reads: 99, values: 1118, skew: 1.354 },
  'twitter-34': { rate: 3400, reads: 94, values: 322, skew: 1.1401 },
  'twitter-35': { rate: 3060, reads: 96, values: 1796, skew: 0 },
  'twitter-36': { rate: 9080, reads: 94, values: 78, skew: 1.2169 },
  'twitter-37': { rate: 4150, reads: 63, values: 20134, skew: 0.4251 },
  'twitter-38': { rate: 2520, reads: 6, values: 185, skew: 0 },
  'twitter-39': { rate: 2520, reads: 6, values: 80, skew: 0 },
  'twitter-40': { rate: 6260, reads: 50, values: 155, skew: 0.8551 },
  'twitter-41': { rate: 5180, reads: 50, values: 171, skew: 0.8542 },
  'twitter-42': { rate: 6840, reads: 96, values: 4703, skew: 1.5974 },
  'twitter-44': { rate: 9410, reads: 98, values: 22, skew: 1.4084 },
  'twitter-45': { rate: 330, reads: 85, values: 120, skew: 0.6372 },
  'twitter-47': { rate: 9540, reads: 100, values: 267, skew: 2.0637 },
  'twitter-48': { rate: 1840, reads: 65, values: 70, skew: 0.8191 },
  'twitter-49': { rate: 1250, reads: 57, values: 10658, skew: 1.5095 },
  'twitter-50': { rate: 240, reads: 52, values: 67485, skew: 1.2816 },
  'twitter-51': { rate: 10400, reads: 90, values: 221, skew: 1.9745 },
  'twitter-52': { rate: 24250, reads: 93, values: 273, skew: 1.2117 },
  'twitter-53': { rate: 1380, reads: 89, values: 9213, skew: 1.2061 },
  'twitter-54': { rate: 650, reads: 97, values: 246, skew: 1.611 },
}

export const PUBLISHED_WORKLOAD_NAMES: readonly string[] = Object.keys(WORKLOADS)

/**
 * The source rounds to whole percents, so its 100 % means 99.5 to 100 %. We take the middle, because a cache
 * without any write would flatter the protocols with local reads.
 */
export const READ_PERCENT_MAX = 99.75
/** Its 0 % is rounded too. Without any read, no replica would hold a quorum lease, and writes would be faster. */
export const READ_PERCENT_MIN = 100 - READ_PERCENT_MAX

/** @throws {ExperimentError} there is no workload of this name. */
export function findPublishedWorkload(name: string): PublishedWorkload {
  const workload = Object.hasOwn(WORKLOADS, name) ? WORKLOADS[name] : undefined
  if (workload === undefined)
    throw new ExperimentError(`workload: "${name}" is unknown; \`catenary compare --list\` names them`)
  return { ...workload, reads: Math.max(READ_PERCENT_MIN, Math.min(workload.reads, READ_PERCENT_MAX)) }
}
