/**
 * Node.js loads this file before the program of a process that is behind the relay, or may get a slow disk.
 */
import { redirectDialsToRelay } from './links/relay-dialing.ts'
import { delayLogSyncs, SYNC_DELAY_FOLDER_VARIABLE } from './slow-disk.ts'

const { RELAY_VIA: via, [SYNC_DELAY_FOLDER_VARIABLE]: folder } = process.env
if (via !== undefined) redirectDialsToRelay(via)
if (folder !== undefined) delayLogSyncs(folder)
