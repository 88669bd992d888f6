import { setTimeout as sleep } from 'node:timers/promises'
import type { CoordinatorClient } from '../../client/coordinator/client.ts'
import { isCoordinatorError } from '../../client/coordinator/errors.ts'
import { type ClusterMetadata, readClusterMetadata } from '../../server/node/cluster/cluster-metadata.ts'
import { exitWithSignalStatus, printToStderr, waitForInterrupt } from '../output/print.ts'

const POLL_EVERY_MS = 250

/** Returns the reason for waiting, or null if the wait is over. */
type DescribeWait = (metadata: ClusterMetadata) => string | null | Promise<string | null>

/**
 * Polls the cluster's state until `describeWait` returns null, and prints each new reason for waiting.
 * Ctrl-C prints `ifInterrupted` and ends the process.
 */
export async function waitForClusterState(
  client: CoordinatorClient,
  describeWait: DescribeWait,
  ifInterrupted: string,
): Promise<void> {
  waitForInterrupt().then((signal) => {
    printToStderr(ifInterrupted)
    exitWithSignalStatus(signal)
  })
  let lastPrinted: string | null = null
  for (;;) {
    const reason = await readWaitReason(client, describeWait)
    if (reason === null) return
    if (reason !== lastPrinted) printToStderr(`${new Date().toISOString()}  waiting: ${reason}`)
    lastPrinted = reason
    await sleep(POLL_EVERY_MS)
  }
}

async function readWaitReason(client: CoordinatorClient, describeWait: DescribeWait): Promise<string | null> {
  try {
    return await describeWait(await readClusterMetadata(client))
  } catch (error) {
    // Retry: this coordinator is gone, and another one will answer.
    if (isCoordinatorError(error, 'CONNECTION_LOSS', 'SESSION_EXPIRED', 'SESSION_MOVED')) return error.message
    throw error
  }
}
