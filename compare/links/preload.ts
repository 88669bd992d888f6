/** Node.js loads this file before the program of a process that is behind the relay. */
import { redirectDials } from './via.ts'

redirectDials(process.env['RELAY_VIA'] ?? null)
