/** Node.js loads this file before the program of a process that is behind the relay. */
import { redirectDialsToRelay } from './relay-dialing.ts'

redirectDialsToRelay(process.env['RELAY_VIA'] ?? null)
