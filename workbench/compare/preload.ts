/**
 * Node.js loads this file into each server that a comparison starts. If environment variables ask for it, the
 * file sends the server's connections through the relay that emulates slow links, and lets the comparison
 * delay the syncs of the server's log. So the server itself needs no code for either.
 */
import { redirectDialsToRelay } from './links/relay-dialing.ts'
import { delayLogSyncs, SYNC_DELAY_FOLDER_VARIABLE } from './slow-disk.ts'

const { RELAY_VIA: via, [SYNC_DELAY_FOLDER_VARIABLE]: folder } = process.env
if (via !== undefined) redirectDialsToRelay(via)
if (folder !== undefined) delayLogSyncs(folder)
