-- Allocates a claim's id. It must be a multiple of 4096 (batch_of_receipt.sql), but a move may have added any margin to the sequence.
(nextval({receipt_seq}) + 4095) / 4096 * 4096
